// A folder as it was at an earlier moment. Nothing in it can be edited, but the folder can be reverted to it.
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { withQuery } from "cairn-client/requests";
import { decodeValue } from "cairn-client/values";
import { visibleName } from "../base/bytes";
import { count } from "../base/format";
import { serverNow } from "../connection/clock";
import { connection } from "../connection/connection";
import { curlLine } from "../connection/curl";
import { mayRead, mayWriteBelow } from "../connection/rights";
import { useGrants } from "../connection/session";
import { readPage } from "../connection/lease_reads";
import { ChangedCell } from "../parts/changed_cell";
import { copyAndTell } from "../parts/copy";
import { Crumbs, ReadablePrefixes } from "../parts/feed_view";
import { Menu } from "../parts/menu";
import { NameCell } from "../parts/name_cell";
import { Sign } from "../parts/sign";
import { VirtualList, type Column } from "../parts/virtual_list";
import { formatPlace, goTo, openValue, type Place } from "../base/place";
import { folderRow, levelName, rowOf, type Row } from "../base/value_rows";
import { MomentField } from "./filter_field";
import { fixedMoment, isDuration, isIndex, momentLabel, timeText } from "./moments";
import { PastPanel } from "./past_panel";
import { ReadFailure } from "./read_failure";
import { readChanges, useRead } from "./reading";
import { RevertDialog } from "./restore_dialog";
import { SecretText } from "../parts/secret_text";

const columns: Column[] = [
  { cell: "cell-name", heading: "Name" },
  { cell: "cell-value", heading: "Value" },
  { cell: "cell-changed", heading: "Changed" },
];

const page_rows = 500;

interface Listing {
  /** The index that the moment stands for. */
  index: number;
  rows: Row[];
  next?: string;
}

/** `before` with at least one more row, if there is one. */
async function readMore(prefix: string, at: string, before: Listing | undefined, signal: AbortSignal): Promise<Listing> {
  const rows: Row[] = [];
  let { index, next } = before ?? {};
  do {
    const page = await readPage({ prefix, at: index ?? at, after: next, delimiter: "/", details: "true", limit: page_rows }, signal);
    rows.push(...(page.folders ?? []).map(folderRow));
    for (const item of page.values) {
      rows.push(rowOf({ ...item, value: decodeValue(item) ?? "" }, { at_ms: item.time ? Date.parse(item.time) : undefined, by: item.by }));
    }
    index ??= page.index ?? 0;
    next = page.next;
  } while (next !== undefined && rows.length === 0);
  return { index, next, rows: [...(before?.rows ?? []), ...rows.sort((one, other) => (one.order < other.order ? -1 : 1))] };
}

/** The pages that were read so far. */
function useListing(prefix: string, at: string) {
  const [before, setBefore] = useState<Listing>();
  const read = useRead(before, (signal) => readMore(prefix, at, before, signal));
  const more = () => {
    if (read.result?.next !== undefined) setBefore(read.result);
  };
  return { read, listing: read.result ?? before, more };
}

function Cells({ row, prefix }: { row: Row; prefix: string }) {
  const ending = row.lease !== undefined ? "with lease" : row.expire !== undefined ? "with TTL" : "";
  return (
    <>
      <NameCell name={row.name} folder_length={row.name.length > prefix.length ? prefix.length : 0} sign={row.index === 0 ? "folder" : "file"} />
      <span class={`cell-value ${row.is_binary ? "bytes" : ""}`} role="gridcell">
        {ending && <span class="badge">{ending}</span>} {row.is_binary ? row.text : <SecretText name={row.name} text={row.text} />}
      </span>
      <ChangedCell index={row.index} at_ms={row.at_ms} by={row.by} />
    </>
  );
}

/** The folder that was left, and what gets the focus in the next folder or moment, so that the keys go on there. */
type Trail = { current: { name: string | null; focus: "list" | "step" | null } };

function PastList({ place, rows, trail, onEnd }: { place: Place; rows: Row[]; trail: Trail; onEnd(): void }) {
  const { prefix } = place;
  const [selected, setSelected] = useState(place.name ?? trail.current.name);
  const selected_at = useMemo(() => {
    const wanted = selected?.startsWith(prefix) ? levelName(prefix, selected) : null;
    return Math.max(0, rows.findIndex(({ name }) => name === wanted));
  }, [rows, selected]);
  useEffect(() => {
    if (trail.current.focus !== "list") return;
    document.querySelector<HTMLElement>(".virtual")?.focus();
    trail.current.focus = null;
  }, []);
  const enter = (folder: string, from: string | null) => {
    trail.current = { name: from, focus: "list" };
    goTo({ prefix: folder });
  };
  const onKey = (key: string) => {
    if ((key !== "ArrowLeft" && key !== "Backspace") || !prefix) return false;
    enter(prefix.slice(0, prefix.slice(0, -1).lastIndexOf("/") + 1), prefix);
    return true;
  };
  const rowAt = (position: number) => rows[position] as Row;
  return (
    <VirtualList
      label="Earlier values"
      kind="past"
      columns={columns}
      count={rows.length}
      selected={selected_at}
      onSelect={(position) => setSelected(rowAt(position).name)}
      onOpen={(position) => (rowAt(position).index === 0 ? enter(rowAt(position).name, null) : openValue(rowAt(position).name))}
      onKey={onKey}
      onEnd={onEnd}
      rowKey={(position) => rowAt(position).name}
      nameLength={(position) => visibleName(rowAt(position).name.slice(prefix.length)).length}
      row={(position) => <Cells row={rowAt(position)} prefix={prefix} />}
    />
  );
}

async function readLastChange(prefix: string, until: number, signal: AbortSignal) {
  let after: string | undefined;
  do {
    const page = await readChanges({ prefix, until }, { limit: 1, keys_only: "true", after }, signal);
    if (page.changes[0]) return page.changes[0];
    after = page.next;
  } while (after !== undefined);
  return null;
}

/** The write that made the folder what it was then, and a step back before it. */
function LastChange({ prefix, index, trail }: { prefix: string; index: number; trail: Trail }) {
  const { result: last, error } = useRead(index, (signal) => readLastChange(prefix, index, signal));
  const step = useRef<HTMLButtonElement>(null);
  useEffect(() => {
    if (last === undefined || trail.current.focus !== "step") return;
    if (document.activeElement?.id === "main") step.current?.focus();
    trail.current.focus = null;
  }, [last]);
  const goBefore = (change_index: number) => {
    trail.current.focus = "step";
    goTo({ at: String(change_index - 1) });
  };
  if (error !== undefined) return <>Its last change couldn't be read.</>;
  if (!last) return <>{last === null && "The history has no earlier change of it."}</>;
  return (
    <>
      Last change:{" "}
      <a href={formatPlace({ view: "events", prefix, until: String(index), name: last.name, version: last.index })}>
        {timeText(last.time)}
        {last.by && ` by ${last.by}`}
      </a>{" "}
      <button type="button" ref={step} onClick={() => goBefore(last.index)}>
        Go before it
      </button>
    </>
  );
}

function PastFolder({ place, trail }: { place: Place; trail: Trail }) {
  const { prefix, at, name } = place;
  const { read, listing, more } = useListing(prefix, at);
  const [is_reverting, setReverting] = useState(false);
  const may_write = mayWriteBelow(useGrants(), prefix);
  const label = `${momentLabel(at)}${listing && !isIndex(at) ? ` (index ${listing.index})` : ""}`;
  const size = listing && `${count(listing.rows.length)}${listing.next === undefined ? "" : "+"} ${listing.rows.length === 1 ? "entry" : "entries"}`;
  return (
    <>
      <div class="bar past-banner">
        <Sign name="restore" />
        <p role="status">
          <b>As of {label}</b> · read-only{size && ` · ${size}`}
        </p>
        <p class="past-last">{listing && <LastChange prefix={prefix} index={listing.index} trail={trail} />}</p>
        {may_write && (
          <button type="button" class="primary" disabled={!listing} onClick={() => setReverting(true)}>
            Revert to this…
          </button>
        )}
      </div>
      <div class="split">
        {listing && listing.rows.length > 0 ? (
          <PastList place={place} rows={listing.rows} trail={trail} onEnd={more} />
        ) : (
          <div class="empty">{read.error !== undefined ? <ReadFailure {...read} /> : listing ? "This folder had no values then." : "Loading…"}</div>
        )}
        {name && listing && <PastPanel place={place} name={name} index={listing.index} />}
      </div>
      {listing && read.error !== undefined && <ReadFailure {...read} />}
      {is_reverting && listing && <RevertDialog prefix={prefix} index={listing.index} label={label} onClose={() => setReverting(false)} />}
    </>
  );
}

/** A duration becomes a time, or an index if the cluster's clock has jumped, so that all folders show one moment. */
async function pinnedMoment(prefix: string, duration: string, signal: AbortSignal): Promise<string> {
  const indexAt = async (at: string) => (await readPage({ prefix, at, details: "true", keys_only: "true", limit: 1 }, signal)).index;
  // This response also corrects serverNow().
  const index = await indexAt(duration);
  const time = fixedMoment(duration, serverNow());
  return (await indexAt(time).catch(() => null)) === index ? time : String(index ?? duration);
}

export function PastView({ place }: { place: Place }) {
  const { prefix, at } = place;
  const may_read = mayRead(useGrants(), prefix);
  const trail: Trail = useRef({ name: null, focus: null });
  // The button that led here may be gone.
  useEffect(() => {
    if (document.activeElement === document.body) document.getElementById("main")?.focus();
  }, [at]);
  const pinning = useRef<AbortController>();
  useEffect(() => () => pinning.current?.abort(), [at]);
  const choose = async (moment: string) => {
    pinning.current?.abort();
    const { signal } = (pinning.current = new AbortController());
    // After a failure, the list shows the error.
    const pinned = isDuration(moment) ? await pinnedMoment(prefix, moment, signal).catch(() => moment) : moment;
    if (!signal.aborted) goTo({ at: pinned });
  };
  const copy = () => copyAndTell(curlLine(connection.get().base, { method: "GET", path: withQuery("/v1/values", { prefix, at }) }));
  return (
    <section aria-label="Values">
      <div class="bar place-bar past-bar">
        <Crumbs place={place} />
        <span class="spacer" />
        <MomentField label="As of" placeholder="now" value={at} onChange={(moment) => void choose(moment)} />
        <button type="button" onClick={() => goTo({ at: "" })}>
          Back to now
        </button>
        <Menu label="Actions for this list" items={[{ label: "Copy list as curl", onSelect: () => void copy() }]} />
      </div>
      {may_read ? <PastFolder key={`${at} ${prefix}`} place={place} trail={trail} /> : <ReadablePrefixes place={place} />}
    </section>
  );
}
