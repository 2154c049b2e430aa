// What the views of a folder have in common: where they are, and what has become of their stream.
import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { visibleLine, visibleName } from "../base/bytes";
import { useCleanup } from "../base/cleanup";
import { connection } from "../connection/connection";
import type { FeedState } from "../connection/feed";
import { useKey } from "../base/keys";
import { filterBy, formatPlace, goTo, type Place } from "../base/place";
import { grantText, mayRead, mayReadName, readablePrefixes, unlistedGrants } from "../connection/rights";
import { credentialWord, useGrants } from "../connection/session";
import { addSearchKey, dropSearchKeys, search_keys } from "./search_keys";
import { Sign } from "./sign";
import { useStore } from "../base/store";
import { search_limit_text } from "../base/value_rows";

/** The folders that lead to a prefix, each with its last part. What follows the last slash isn't a whole one. Pure. */
export function crumbsOf(prefix: string): { prefix: string; text: string }[] {
  const parts = prefix.match(/[^/]*\/|[^/]+$/g) ?? [];
  return parts.map((part, i) => ({
    prefix: parts.slice(0, i + 1).join(""),
    text: part.endsWith("/") ? part.slice(0, -1) || "/" : `${part}…`,
  }));
}

const crumbs_max = 7;

export function Crumbs({ place }: { place: Place }) {
  const crumbs = [{ prefix: "", text: "All names" }, ...crumbsOf(place.prefix)];
  // One link stands for the folders in the middle, and leads to the last of them.
  const hidden_count = crumbs.length - crumbs_max + 1;
  if (hidden_count > 1) crumbs.splice(1, hidden_count, { prefix: crumbs[hidden_count]?.prefix ?? "", text: "…" });
  return (
    <nav class="crumbs" aria-label="Folder">
      {crumbs.map(({ prefix, text }, i) => (
        <a
          key={prefix}
          class="cut"
          title={visibleName(prefix) || undefined}
          href={formatPlace({ ...place, prefix, search: "" })}
          aria-current={i === crumbs.length - 1 ? "location" : undefined}
        >
          {visibleName(text)}
        </a>
      ))}
    </nav>
  );
}

const typing_pause_ms = 150;

/** What is typed is searched for when the person pauses. `/` leads here. */
function SearchField({ place, is_empty }: Pick<BarProps, "place" | "is_empty">) {
  const [typed, setTyped] = useState(place.search);
  const field = useRef<HTMLInputElement>(null);
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined);
  useEffect(() => {
    if (place.search !== typed.trim()) setTyped(place.search);
  }, [place.search]);
  useCleanup(() => clearTimeout(timer.current));
  // A value that matches later must not open unasked.
  useLayoutEffect(() => void (is_empty && dropSearchKeys()));
  useLayoutEffect(() => dropSearchKeys, []);
  useKey("/", () => field.current?.select());
  const type = (text: string) => {
    setTyped(text);
    dropSearchKeys();
    clearTimeout(timer.current);
    timer.current = setTimeout(() => filterBy({ search: text.trim() }), typing_pause_ms);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const search = typed.trim();
    if (event.isComposing || (event.key !== "ArrowDown" && event.key !== "Enter")) return;
    if (event.key === "Enter" && !search && !search_keys.get()) return;
    event.preventDefault();
    clearTimeout(timer.current);
    // This also draws the view again, which then replaces the list of the old text before that list sees the key.
    filterBy({ search });
    addSearchKey(event.key);
  };
  return (
    <label class="search">
      <Sign name="search" />
      <input
        type="search"
        ref={field}
        aria-label="Search"
        placeholder="Search names and values"
        value={typed}
        spellcheck={false}
        autocapitalize="off"
        onInput={(event) => type(event.currentTarget.value)}
        onKeyDown={onKeyDown}
        onBlur={dropSearchKeys}
      />
      <kbd aria-hidden="true">/</kbd>
    </label>
  );
}

/** Says what a search of values leaves out. */
export function SearchScope({ place: { prefix, search } }: { place: Place }) {
  if (!search) return null;
  return (
    <p class="note">
      {search_limit_text}
      {prefix && ` It looks only in ${visibleName(prefix)}.`}
      {/[^\0-\x7f]/.test(search) && " Letters other than A to Z must match in case."}
    </p>
  );
}

/** Switches between the prefixes of a token that has several. */
function OwnPrefixes({ place }: { place: Place }) {
  const prefixes = readablePrefixes(useGrants());
  if (prefixes.length < 2) return null;
  return (
    <nav class="bar own-prefixes" aria-label="Your prefixes">
      Your prefixes
      {prefixes.map((prefix) => (
        <a key={prefix} class="mono cut" href={formatPlace({ ...place, prefix, name: null, version: null })} aria-current={place.prefix.startsWith(prefix)}>
          {visibleName(prefix)}
        </a>
      ))}
    </nav>
  );
}

interface BarProps {
  place: Place;
  /** How current the list is. */
  note: ComponentChildren;
  /** The list was read to its end, and has no rows. */
  is_empty?: boolean;
  /** More fields and buttons. */
  children: ComponentChildren;
}

/** Where in the tree of names the list is, and what it is searched for. */
export function PlaceBar({ place, note, is_empty, children }: BarProps) {
  return (
    <>
      <OwnPrefixes place={place} />
      <div class="bar place-bar">
        <Crumbs place={place} />
        {note}
        <SearchField place={place} is_empty={is_empty} />
        {children}
      </div>
    </>
  );
}

const status_texts = {
  connecting: "Connecting…",
  live: "Live",
  broken: "Disconnected, reconnecting · may be out of date",
  forbidden: "No access",
};

interface NoteProps {
  state: FeedState;
  /** In place of "Live". */
  pace?: string;
  children: ComponentChildren;
}

export function FeedNote({ state, pace, children }: NoteProps) {
  const { cluster, status: connected } = useStore(connection);
  if (connected === "connected" && cluster?.suspended) return <p class="note" role="status">Suspended</p>;
  // A list that has no stream open doesn't notice it.
  const status = connected === "lost" && state.status !== "forbidden" ? "broken" : state.status;
  // Then lists are what this node has itself.
  const cut_off = connected === "connected" && cluster?.ready === false;
  const usual = (status === "live" && pace) || status_texts[status];
  const text = cut_off ? `${cluster.leader === 0 ? "No quorum" : "Not ready"} · as node ${cluster.node} has it, maybe out of date` : usual;
  return (
    <p class="note" role="status">
      <span class={`dot ${cut_off ? "connecting" : status}`} aria-hidden="true" /> {text}
      {status !== "forbidden" && children && <> · {children}</>}
    </p>
  );
}

/** A range can't be listed as a whole, so the person types a name or a prefix in it. */
function RangeForm() {
  const grants = useGrants();
  const [typed, setTyped] = useState("");
  const may_open = typed !== "" && mayReadName(grants, typed);
  const open = (event: Event) => {
    event.preventDefault();
    goTo({ view: "values", at: "", name: typed, version: null });
  };
  return (
    <form class="bar range-form" onSubmit={open}>
      <input aria-label="Name or prefix" placeholder="Name or prefix" spellcheck={false} value={typed} onInput={(event) => setTyped(event.currentTarget.value)} />
      <button type="submit" disabled={!may_open}>
        Open value
      </button>
      <button type="button" disabled={!mayRead(grants, typed)} onClick={() => goTo({ prefix: typed })}>
        List prefix
      </button>
    </form>
  );
}

/** In place of a list that the token or the user can't read. */
export function ReadablePrefixes({ place }: { place: Place }) {
  const grants = useGrants();
  const [prefixes, unlisted, word] = [readablePrefixes(grants), unlistedGrants(grants), credentialWord()];
  const refused = place.prefix ? `names that start with ${visibleName(place.prefix)}` : "";
  return (
    <div class="empty readable">
      {unlisted.length > 0 ? (
        <p>Your account can't list all {refused || "names"}. It can read these:</p>
      ) : (
        <p>
          {refused && `Your ${word} can't read ${refused}. `}
          {prefixes.length === 0 ? `Your ${word} can't read any values.` : `Choose a prefix that your ${word} can read:`}
        </p>
      )}
      {prefixes.map((prefix) => (
        <p key={prefix}>
          <a href={formatPlace({ ...place, prefix, name: null })}>{visibleName(prefix)}</a>
        </p>
      ))}
      {unlisted.map((grant) => {
        const { name } = grant;
        const text = visibleLine(grantText(grant));
        return <p key={text}>{name ? <a href={formatPlace({ view: "values", prefix: place.prefix, name })}>{text}</a> : text}</p>;
      })}
      {unlisted.some(({ name }) => name === undefined) && <RangeForm />}
    </div>
  );
}
