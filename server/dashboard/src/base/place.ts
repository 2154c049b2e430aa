// Where in the page we are, kept in the address behind '#', so that it can be linked and survives a reload.
import { useLayoutEffect } from "preact/hooks";
import { percentDecode, percentEncode } from "cairn-client/names";
import { ownKey } from "./home";
import { receiveProviderReturn } from "./provider_return";
import { Store, useStore } from "./store";
import { reloadPage } from "./reload";

const views = ["cluster", "values", "locks", "events", "clients", "tokens", "stores"] as const;

export type View = (typeof views)[number];

export interface Place {
  view: View;
  /** Of the lists; cluster: to come back to. */
  prefix: string;
  /** Words that the lists are searched for. */
  search: string;
  /** Kinds of events that aren't shown, with commas between them. */
  hidden: string;
  /** The kind of values that the Locks view lists; empty: locks. */
  only: string;
  /** The moment at which the Values view shows its folder, as the HTTP API takes it; empty: now. */
  at: string;
  /** The moments between which events are searched, and the name of their token; empty: any. */
  since: string;
  until: string;
  by: string;
  /** The value that is open beside the list; empty: a new one. In Tokens and Stores, empty opens the dialog that creates one. */
  name: string | null;
  /** Index of the version of it that is shown; null: the current one, to edit. Events shows that whole write. */
  version: number | null;
}

const present = { at: "", since: "", until: "", by: "" };
const no_texts = { prefix: "", search: "", hidden: "", only: "", ...present };
const text_keys = Object.keys(no_texts) as (keyof typeof no_texts)[];
const nowhere: Place = { view: "cluster", ...no_texts, name: null, version: null };

function parseHash(hash: string): { path: string; parameters: Map<string | undefined, string> } {
  const [path = "", query = ""] = hash.replace(/^#\/?/, "").split("?");
  // URLSearchParams would replace bytes that aren't UTF-8.
  const pairs = [...query.matchAll(/([^&=]+)=?([^&]*)/g)];
  return { path, parameters: new Map(pairs.map(([, key, text = ""]) => [key, percentDecode(text)])) };
}

function storeIn(hash: string): string | undefined {
  return parseHash(hash).parameters.get("store");
}

receiveProviderReturn();

/**
 * The store that the address names; undefined: the default store, or that of the token. Choosing another one reloads the
 * page, so that no list, stream or draft outlives its store.
 */
export const chosen_store = storeIn(location.hash);

/** The store that this page's addresses name; empty: none. */
let address_store = chosen_store ?? "";
/** The store that an address without one leads to. */
let home_store = "default";

export function parsePlace(hash: string): Place {
  const { path, parameters } = parseHash(hash);
  const view = views.find((each) => each === path) ?? "cluster";
  return {
    view,
    ...(Object.fromEntries(text_keys.map((key) => [key, parameters.get(key) ?? ""])) as typeof no_texts),
    name: parameters.get("name") ?? null,
    version: Number(parameters.get("version")) || null,
  };
}

export function formatPlace(place: Partial<Place>, store = address_store): string {
  const { view, name, version, ...texts } = { ...nowhere, ...place };
  const parameters = new Map<string, string>();
  if (store) parameters.set("store", store);
  for (const key of text_keys) if (texts[key]) parameters.set(key, texts[key]);
  if (name !== null) parameters.set("name", name);
  if (version !== null) parameters.set("version", String(version));
  const query = Array.from(parameters, ([key, text]) => `${key}=${percentEncode(text)}`)
    .join("&")
    .replace(/%20/g, "+")
    .replace(/%2C/g, ",")
    .replace(/%3A/g, ":");
  return `#/${view}${query ? `?${query}` : ""}`;
}

export const place = new Store<Place>(parsePlace(location.hash));

/** Writes the store into the address, so that a link leads everybody to the same data. `home` is the store of the token. */
export function nameStore(home: string): void {
  home_store = home;
  if (address_store) return;
  address_store = home;
  show({ ...place.get() }, "replaceState", history.state);
}

export const last_change_key = ownKey("cairn-last-change");

/** Shows this view, unless the address names one. */
export function landOn(view: View): void {
  if (!parseHash(location.hash).path) show({ ...place.get(), view }, "replaceState", history.state);
}

/** Asks the person before what they typed is lost; `leave` goes on. Null: nothing would be lost. */
let question: ((leave: () => void) => void) | null = null;

/** Whether somebody is in the middle of something that a reload would end. */
export function isBusy(): boolean {
  return question !== null || document.querySelector("dialog[open]") !== null;
}

/** What is typed belongs to the value that is open. */
function isLeft(next: Place): boolean {
  const here = place.get();
  return next.view !== here.view || next.name !== here.name || next.at !== here.at;
}

function leave(is_left: boolean, go: () => void): void {
  if (!question || !is_left) return go();
  return question(() => {
    question = null;
    go();
  });
}

/** The person has agreed to lose what they typed, so the browser needn't ask again. */
let is_leaving_store = false;

window.addEventListener("hashchange", () => {
  const next = parsePlace(location.hash);
  const is_other_store = (storeIn(location.hash) ?? home_store) !== (address_store || home_store);
  is_leaving_store = is_other_store && !question;
  if (is_leaving_store) return void reloadPage();
  if (!question || !(is_other_store || isLeft(next))) return show(next, "replaceState", history.state);
  // The browser is there already: the place that isn't to be left is put over it, and leaving is going back.
  history.pushState(history.state, "", formatPlace(place.get()));
  return leave(true, () => history.back());
});

/** Before the page is left the browser asks. For everything else `ask` is called. */
export function useQuestionOnLeaving(dirty: boolean, ask: (leave: () => void) => void): void {
  useLayoutEffect(() => {
    if (!dirty) return undefined;
    const warn = (event: BeforeUnloadEvent) => is_leaving_store || event.preventDefault();
    addEventListener("beforeunload", warn);
    question = ask;
    return () => {
      removeEventListener("beforeunload", warn);
      if (question === ask) question = null;
    };
  }, [dirty]);
}

function show(next: Place, how: "pushState" | "replaceState", state: unknown): void {
  history[how](state, "", formatPlace(next));
  place.set(next);
}

/** A change with a `view` leads to its present. `onArrived` isn't called if the person stays to keep a draft. */
export function goTo(change: Partial<Place>, onArrived?: () => void): void {
  const next = { ...place.get(), ...(change.view ? present : {}), ...change };
  leave(isLeft(next), () => {
    show(next, "pushState", null);
    onArrived?.();
  });
}

/** Narrows the list without adding a step to the browser's history. */
export function filterBy(filter: Partial<Pick<Place, "prefix" | "search" | "hidden" | "only" | "since" | "until" | "by">>): void {
  show({ ...place.get(), ...filter }, "replaceState", history.state);
}

/** Beside the list that is shown. The next one takes its place, also for Back. */
export function openValue(name: string, version: number | null = null): void {
  const here = place.get();
  const next = { ...here, name, version };
  leave(isLeft(next), () => {
    if (here.name === null) show(next, "pushState", { list: formatPlace(here) });
    else show(next, "replaceState", history.state);
  });
}

/** Back to the list, so that Back doesn't lead to the value again. */
export function closeValue(): void {
  question = null;
  const next = { ...place.get(), name: null, version: null };
  const { list } = (history.state ?? {}) as { list?: string };
  show(next, "replaceState", null);
  if (list === formatPlace(next)) history.back();
}

/** Calls `create` when the address asks for a new item of the view, as the palette does. */
export function useCreateRequest(create: () => void): void {
  const { name } = useStore(place);
  useLayoutEffect(() => {
    if (name !== "") return;
    closeValue();
    create();
  }, [name]);
}
