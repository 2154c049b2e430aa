// A folder as it was at an earlier moment. Nothing in it can be edited, but the folder can be reverted to it.
import { useEffect, useRef, useState } from "preact/hooks";
import { withQuery } from "cairn-client/requests";
import { useCleanup } from "../base/cleanup";
import { serverNow } from "../connection/clock";
import { connection } from "../connection/connection";
import { curlLine } from "../connection/curl";
import { mayRead, mayWriteBelow } from "../connection/rights";
import { credentialWord, useGrants } from "../connection/session";
import { readPage } from "../connection/lease_reads";
import { ChangedCell } from "../parts/changed_cell";
import { copyAndTell } from "../parts/copy";
import { Crumbs, ReadablePrefixes } from "../parts/feed_view";
import { Menu } from "../parts/menu";
import { pressInTree, TreeName, treeShape, useCurrentRow } from "../parts/tree";
import { Sign } from "../parts/sign";
import { VirtualList, type Column } from "../parts/virtual_list";
import { formatPlace, goTo, openValue, type Place } from "../base/place";
import type { Row } from "../base/value_rows";
import { findInTree, treeCountText } from "../base/value_tree";
import { MomentField } from "./filter_field";
import { fixedMoment, isDuration, isIndex, momentLabel, timeText } from "../base/moments";
import { PastPanel } from "./past_panel";
import { usePastTree } from "./past_tree";
import { ReadFailure } from "../parts/read_failure";
import { useRead } from "../parts/use_read";
import { readChanges } from "./reading";
import { RevertDialog } from "./restore_dialog";
import { SecretText } from "../parts/secret_text";

const columns: Column[] = [
  { cell: "cell-name", heading: "Name" },
  { cell: "cell-value", heading: "Value" },
  { cell: "cell-changed", heading: "Changed" },
];

function Cells({ row, prefix, onToggled }: { row: Row; prefix: string; onToggled(): void }) {
  const ending = row.lock ? "lock" : row.lease !== undefined ? "with lease" : row.expire !== undefined ? "with TTL" : "";
  return (
    <>
      <TreeName row={row} prefix={prefix} onToggled={onToggled} />
      <span class={`cell-value ${row.is_binary ? "bytes" : ""}`} role="gridcell">
        {ending && <span class="badge">{ending}</span>} {row.is_binary ? row.text : <SecretText name={row.name} text={row.text} masked={row.masked} />}
        {row.open?.note}
      </span>
      <ChangedCell index={row.index} at_ms={row.at_ms} by={row.by} />
    </>
  );
}

/** The folder that was left, and what gets the focus in the next folder or moment, so that the keys go on there. */
type Trail = { current: { name: string | null; focus: "list" | "step" | null } };

function PastList({ place, tree, trail }: { place: Place; tree: ReturnType<typeof usePastTree>; trail: Trail }) {
  const { prefix } = place;
  const { rows } = tree;
  const [selected, setSelected] = useCurrentRow(place.name, { name: trail.current.name ?? "", index: 0 });
  const selected_at = selected?.name.startsWith(prefix) ? Math.max(0, findInTree(rows, prefix, selected)) : 0;
  useEffect(() => {
    if (trail.current.focus !== "list") return;
    document.querySelector<HTMLElement>(".virtual")?.focus();
    trail.current.focus = null;
  }, []);
  const enter = (folder: string, from: string | null) => {
    trail.current = { name: from, focus: "list" };
    goTo({ prefix: folder });
  };
  const onKey = (key: string, moveTo: (position: number) => void) => {
    const position = pressInTree(key, rows, prefix, selected_at);
    if (position !== undefined) moveTo(position);
    else if ((key !== "ArrowLeft" && key !== "Backspace") || !prefix) return false;
    else enter(prefix.slice(0, prefix.slice(0, -1).lastIndexOf("/") + 1), prefix);
    return true;
  };
  const rowAt = (position: number) => rows.at(position) as Row;
  return (
    <VirtualList
      {...treeShape(rows, prefix)}
      label="Earlier values"
      kind="past"
      columns={columns}
      selected={selected_at}
      opened={place.name}
      onSelect={(position) => setSelected(rowAt(position))}
      onOpen={(position) => (rowAt(position).index === 0 ? enter(rowAt(position).name, null) : openValue(rowAt(position).name))}
      onKey={onKey}
      onEnd={tree.onEnd}
      onSight={tree.onSight}
      row={(position) => <Cells row={rowAt(position)} prefix={prefix} onToggled={() => setSelected(rowAt(position))} />}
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

function Doubt({ place, index, other_index }: { place: Place; index: number; other_index: number }) {
  const link = (at: number) => <a href={formatPlace({ ...place, at: String(at) })}>index {at}</a>;
  return (
    <p class="warn" role="status">
      This moment is in doubt, because the cluster's clock has jumped. By the times of the changes it is {link(index)}, but it can also mean {link(other_index)}. To revert,
      choose one of them.
    </p>
  );
}

function PastFolder({ place, trail }: { place: Place; trail: Trail }) {
  const { prefix, at, name } = place;
  const tree = usePastTree(prefix, at);
  const { read, rows, listing } = tree;
  const [is_reverting, setReverting] = useState(false);
  const may_write = mayWriteBelow(useGrants(), prefix);
  const label = `${momentLabel(at)}${listing && !isIndex(at) ? ` (index ${listing.index})` : ""}`;
  const size = listing && treeCountText(rows.all, tree.is_complete);
  return (
    <>
      <div class="bar past-banner">
        <Sign name="restore" />
        <p role="status">
          <b>As of {label}</b> · read-only{size && ` · ${size}`}
        </p>
        <p class="past-last">{listing && <LastChange prefix={prefix} index={listing.index} trail={trail} />}</p>
        {may_write && (
          <button type="button" class="primary" disabled={!listing || listing.other_index !== undefined} onClick={() => setReverting(true)}>
            Revert to this…
          </button>
        )}
        {!may_write && <p class="note">Your {credentialWord()} can't change these values, so you can't revert them.</p>}
      </div>
      {listing?.other_index !== undefined && <Doubt place={place} index={listing.index} other_index={listing.other_index} />}
      <div class="split">
        {rows.count > 0 ? (
          <PastList place={place} tree={tree} trail={trail} />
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

/**
 * A duration becomes a time, or an index if the clock has shown that time twice, so that all folders show one moment.
 * A duration that is in doubt stays, because either would hide the doubt.
 */
async function pinnedMoment(prefix: string, duration: string, signal: AbortSignal): Promise<string> {
  const pageAt = (at: string) => readPage({ prefix, at, details: "true", keys_only: "true", limit: 1 }, signal);
  // This response also corrects serverNow().
  const { index, other_index } = await pageAt(duration);
  if (index === undefined || other_index !== undefined) return duration;
  const time = fixedMoment(duration, serverNow());
  const by_time = await pageAt(time).catch(() => null);
  return by_time?.index === index && by_time.other_index === undefined ? time : String(index);
}

export function PastView({ place }: { place: Place }) {
  const { prefix, at } = place;
  const may_read = mayRead(useGrants(), prefix);
  const trail: Trail = useRef({ name: null, focus: null });
  // The button that led here may be gone.
  useEffect(() => {
    if (document.activeElement === document.body) document.getElementById("main")?.focus();
  }, [at]);
  const pinning = useRef<AbortController>(undefined);
  useCleanup(() => pinning.current?.abort(), [at]);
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
