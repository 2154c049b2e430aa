// Ctrl+K: finds values, views, actions and nodes, and does what is chosen.
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { withQuery } from "cairn-client/requests";
import { visibleName } from "../base/bytes";
import { AddDialog, BackupDialog, SnapshotDialog } from "../cluster/dialogs";
import { cairn, connection } from "../connection/connection";
import { useKey } from "../base/keys";
import { matchingItems, nodeItems, type PaletteItem } from "./palette_items";
import { formatPlace, goTo, openValue, type View } from "../base/place";
import { mayAdminister, mayWriteBelow, readablePrefixes } from "../connection/rights";
import { useGrants, useManagesCluster } from "../connection/session";
import { Sign, type SignName } from "../parts/sign";
import { useStore } from "../base/store";
import { searchPage } from "../base/search_page";
import { containsWords, nodeSearch, search_limit_text } from "../base/value_rows";
import { all_stores, loadStores } from "../stores/all_stores";
import { last_change } from "../parts/last_change";
import { undoLastChange } from "../parts/toast";
import { focusValue } from "../editor/value_focus";

const names_max = 10;
const page_names = 50;
const page_names_max = 1000;
const typing_pause_ms = 100;

/** Pages of names of values that a node finds. */
async function* findNames(prefixes: readonly string[], search: string, signal: AbortSignal): AsyncGenerator<string[]> {
  const consistency = connection.get().cluster?.ready ? undefined : "local";
  // What the node can't search for is compared here, with the names.
  const is_exact = nodeSearch(search) === search;
  const limit = is_exact ? page_names : page_names_max;
  for (const prefix of prefixes) {
    let after: string | undefined;
    do {
      const query = { prefix, keys_only: "true", limit, after, consistency };
      const page = await searchPage(search, async (words) => {
        const path = withQuery("/v1/values", { ...query, ...words });
        return (await cairn.request({ method: "GET", path }, { signal })) as { values: { name: string }[]; next?: string };
      });
      yield page.values.map(({ name }) => name).filter((name) => is_exact || containsWords(search, name, ""));
      after = page.next;
    } while (after !== undefined);
  }
}

/** Values for what is typed; first those whose names contain it. */
function useValues(typed: string): PaletteItem[] {
  const [names, setNames] = useState<string[]>([]);
  const prefixes = readablePrefixes(useGrants());
  useEffect(() => {
    const left = new AbortController();
    const search = typed.trim();
    const find = async () => {
      const found: string[] = [];
      for await (const page of findNames(prefixes, search, left.signal)) {
        if (left.signal.aborted) return;
        found.push(...page);
        const isNamed = (name: string) => containsWords(search, name, "");
        setNames([...found.filter(isNamed), ...found.filter((name) => !isNamed(name))].slice(0, names_max));
        if (found.length >= names_max) return;
      }
    };
    if (!search) setNames([]);
    const timer = setTimeout(() => search && void find().catch(() => {}), typing_pause_ms);
    return () => {
      clearTimeout(timer);
      left.abort();
    };
  }, [typed, prefixes.join()]);
  return names.map((name) => ({ kind: "value", label: name, detail: "", sign: "file", run: () => showName(name) }));
}

function showNode(id: number): void {
  goTo({ view: "cluster", name: null, version: null });
  // The view has to be there first.
  setTimeout(() => document.querySelector(`[aria-label="Node ${id}"]`)?.scrollIntoView({ block: "center" }), 100);
}

function showName(name: string): void {
  goTo({ view: "values", prefix: name.slice(0, name.lastIndexOf("/") + 1), search: "", name, version: null }, () => focusValue(name));
}

function storeItem({ name }: { name: string }): PaletteItem {
  return { kind: "store", label: name, detail: "", sign: "store", run: () => location.assign(formatPlace({ view: "values" }, name)) };
}

/** An item with exactly that label stays first, so that values that arrive later don't change what Enter does. */
function useShown(items: PaletteItem[], typed: string): PaletteItem[] {
  const matching = matchingItems(items, typed);
  const isExact = ({ label }: PaletteItem) => label.replace("…", "").toLowerCase() === typed.trim().toLowerCase();
  return [...matching.filter(isExact), ...useValues(typed), ...matching.filter((item) => !isExact(item))];
}

type Asked = "add" | "snapshot" | "backup";

interface Props {
  views: readonly { view: View; title: string }[];
  onTheme(): void;
}

function useItems({ views, onTheme }: Props, ask: (asked: Asked) => void): PaletteItem[] {
  const { cluster } = useStore(connection);
  const grants = useGrants();
  const manages_cluster = useManagesCluster();
  const action = (label: string, sign: SignName, run: () => void): PaletteItem => ({
    kind: "action",
    label,
    detail: "",
    sign,
    run,
  });
  const create = () => {
    goTo({ view: "values", name: null, version: null });
    openValue("");
  };
  const { stores } = useStore(all_stores);
  const change = useStore(last_change);
  const createIn = (view: View) => () => goTo({ view, search: "", name: "", version: null });
  const managed = mayAdminister(grants);
  return [
    ...views.map(
      ({ view, title }): PaletteItem => ({
        kind: "view",
        label: title,
        detail: "",
        sign: view === "locks" ? "lock" : "folder",
        run: () => goTo({ view, search: "", only: "", name: null, version: null }),
      }),
    ),
    ...(mayWriteBelow(grants, "") ? [action("Create value", "plus", create)] : []),
    ...(change ? [{ ...action("Undo", "file", undoLastChange), detail: change.text }] : []),
    ...(managed ? [action("Create token…", "plus", createIn("tokens"))] : []),
    ...(manages_cluster ? [action("Create store…", "plus", createIn("stores"))] : []),
    ...(manages_cluster && cluster ? [action("Add member…", "plus", () => ask("add"))] : []),
    ...(managed && cluster
      ? [
          action("Download backup…", "file", () => ask("backup")),
          action("Take snapshot…", "file", () => ask("snapshot")),
        ]
      : []),
    action("Switch theme", "dark", onTheme),
    ...nodeItems(cluster, showNode),
    ...(manages_cluster ? stores.map(storeItem) : []),
  ];
}

interface OptionProps {
  item: PaletteItem;
  position: number;
  chosen: boolean;
  onChoose(): void;
  onRun(): void;
}

function Option({ item, position, chosen, onChoose, onRun }: OptionProps) {
  return (
    <div id={`palette-${position}`} role="option" aria-selected={chosen} onPointerMove={onChoose} onClick={onRun}>
      <Sign name={item.sign} />
      <span class={item.kind === "value" ? "mono palette-name" : "cut"}>{visibleName(item.label)}</span>
      <small>{item.detail || item.kind}</small>
    </div>
  );
}

function PaletteDialog({ items, onClose }: { items: PaletteItem[]; onClose(): void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [typed, setTyped] = useState("");
  const [at, setAt] = useState(0);
  // Opens before the next key press, which is meant for the dialog.
  useLayoutEffect(() => {
    const opener = document.activeElement;
    dialog.current?.showModal();
    return () => {
      if (opener instanceof HTMLElement) opener.focus();
    };
  }, []);
  const shown = useShown(items, typed);
  const chosen = Math.min(at, shown.length - 1);
  useEffect(() => dialog.current?.querySelector('[aria-selected="true"]')?.scrollIntoView({ block: "nearest" }), [chosen]);
  const run = (item: PaletteItem | undefined) => {
    if (!item) return;
    onClose();
    // After the dialog has given back the focus.
    setTimeout(item.run);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step !== undefined && shown.length > 0) setAt((chosen + step + shown.length) % shown.length);
    else if (event.key === "Enter") run(shown[chosen]);
    else return;
    event.preventDefault();
  };
  return (
    <dialog
      class="palette"
      ref={dialog}
      aria-label="Find anything"
      onClose={onClose}
      onClick={(event) => {
        // Outside of it.
        if (event.target === event.currentTarget) onClose();
      }}
    >
      <input
        role="combobox"
        aria-label="Find values, stores, views, actions and nodes"
        aria-expanded="true"
        aria-controls="palette-items"
        aria-activedescendant={shown.length > 0 ? `palette-${chosen}` : undefined}
        placeholder="Find values, stores, views, actions and nodes"
        spellcheck={false}
        value={typed}
        onInput={(event) => {
          setTyped(event.currentTarget.value);
          setAt(0);
        }}
        onKeyDown={onKeyDown}
      />
      <div id="palette-items" role="listbox" aria-label="Found">
        {shown.map((item, i) => (
          <Option
            key={`${item.kind} ${item.label}`}
            item={item}
            position={i}
            chosen={i === chosen}
            onChoose={() => setAt(i)}
            onRun={() => run(item)}
          />
        ))}
      </div>
      {shown.length === 0 && <p class="note">Nothing found. {search_limit_text}</p>}
    </dialog>
  );
}

/** The button that opens it, and what its actions ask. */
export function Palette(props: Props) {
  const [open, setOpen] = useState(false);
  const [asked, setAsked] = useState<Asked | null>(null);
  const { base, cluster, has_stores } = useStore(connection);
  const items = useItems(props, setAsked);
  const close = useMemo(() => () => setAsked(null), []);
  useKey("Control+k", () => setOpen(true));
  const lists_stores = useManagesCluster() && has_stores;
  useEffect(() => void (open && lists_stores && loadStores()), [open, lists_stores]);
  const common = cluster && { base, cluster, onClose: close };
  return (
    <>
      <button type="button" class="find" onClick={() => setOpen(true)}>
        <Sign name="search" /> <span>Find anything</span> <kbd aria-hidden="true">Ctrl K</kbd>
      </button>
      {open && <PaletteDialog items={items} onClose={() => setOpen(false)} />}
      {common && asked === "add" && <AddDialog {...common} />}
      {common && asked === "snapshot" && <SnapshotDialog {...common} />}
      {common && asked === "backup" && <BackupDialog {...common} />}
    </>
  );
}
