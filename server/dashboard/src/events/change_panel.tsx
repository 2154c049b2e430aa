// One write or transaction beside the list of events: when it was, who made it and what it changed. It can be undone.
import { useMemo, useState } from "preact/hooks";
import type { PastChange } from "cairn-client/changes";
import { visibleName } from "../base/bytes";
import { counted } from "../base/format";
import { mayRead, mayWrite, readablePrefixes, type Grants } from "../connection/rights";
import { credentialWord, useGrants } from "../connection/session";
import { DifferenceList, type NamedDifference } from "../past/difference_list";
import { timeText } from "../base/moments";
import { ReadFailure } from "../parts/read_failure";
import { useRead } from "../parts/use_read";
import { readEntry, type LogEntry } from "../past/reading";
import { UndoDialog } from "../past/restore_dialog";
import { Comment } from "../parts/comment";
import { SidePanel } from "../parts/side_panel";
import { movedText } from "../parts/value_marks";
import { closeValue, formatPlace } from "../base/place";
import { commonFolder, folderOf, kindOf } from "../past/timeline";

const badges = { created: "good", updated: "warn", deleted: "bad", expired: "bad" } as const;

function differenceOf(change: PastChange): NamedDifference {
  const { name, type, value, previous } = change;
  const { lease, expire, lock } = (type === "deleted" && previous) || change;
  const ending = lease !== undefined ? `tied to ${visibleName(lease)}` : expire !== undefined && !change.expired ? "with TTL" : "";
  const remark = [movedText(change), lock && "lock", ending].filter(Boolean).join(", ");
  const [old, now] = type === "deleted" ? [value, null] : [previous?.value ?? null, value];
  return { name, label: kindOf(change), badge: badges[kindOf(change)], remark: change.expiryChanged ? "TTL added" : remark, old, now };
}

/** Why Undo is of no use; empty: its dialog decides. */
function undoObstacle({ changes, hidden }: LogEntry, grants: Grants): string {
  if (hidden > 0) return `This write also changed ${counted(hidden, "value")} that your token can't read, so you can't undo it.`;
  if (changes.every(({ expired }) => expired)) return "An expiry can't be undone.";
  return changes.some(({ name }) => mayWrite(grants, name)) ? "" : `Your ${credentialWord()} can't change these values.`;
}

/** The folder with all names of the entry, or else what the token can read around `name`. */
function folderBefore({ changes }: LogEntry, name: string, grants: Grants): string {
  const folder = commonFolder(changes);
  return mayRead(grants, folder) ? folder : (readablePrefixes(grants).find((prefix) => name.startsWith(prefix)) ?? folder);
}

function EntryView({ entry, name }: { entry: LogEntry; name: string }) {
  const { index, changes, is_whole } = entry;
  const grants = useGrants();
  const [is_undoing, setUndoing] = useState(false);
  // The name whose row was opened comes first.
  const items = useMemo(() => changes.map(differenceOf).sort((a, b) => Number(b.name === name) - Number(a.name === name)), [entry, name]);
  const by = changes.find((change) => change.by)?.by;
  const obstacle = undoObstacle(entry, grants);
  const valueLink = (each: string) => (
    <p class="note">
      <a href={formatPlace({ view: "values", prefix: mayRead(grants, folderOf(each)) ? folderOf(each) : "", name: each })}>Open value</a>
    </p>
  );
  return (
    <>
      <p class="facts">
        <time dateTime={changes[0]?.time}>{timeText(changes[0]?.time ?? "")}</time>
        {by && <span>by {by}</span>}
        <span>{`${is_whole ? "" : "at least "}${counted(changes.length, "change")}`}</span>
        <Comment text={changes.find((change) => change.comment)?.comment} />
      </p>
      <div class="panel-body">
        <div class="bar">
          <button type="button" class="primary" disabled={obstacle !== ""} onClick={() => setUndoing(true)}>
            Undo…
          </button>
          <a href={formatPlace({ view: "values", prefix: folderBefore(entry, name, grants), at: String(index - 1) })}>View the folder before this</a>
        </div>
        {obstacle && <p class="note">{obstacle}</p>}
        <DifferenceList key={name} label="Changes" items={items} below={valueLink} />
      </div>
      {is_undoing && <UndoDialog index={index} onClose={() => setUndoing(false)} />}
    </>
  );
}

export function ChangePanel({ index, name }: { index: number; name: string }) {
  const read = useRead(index, (signal) => readEntry(index, signal));
  const entry = read.result;
  return (
    <SidePanel title={`Write at index ${index}`} onClose={closeValue}>
      {entry && entry.changes.length > 0 ? (
        <EntryView entry={entry} name={name} />
      ) : (
        <div class="panel-body">
          {read.error !== undefined ? <ReadFailure {...read} /> : <p class="note">{entry ? `No value that your ${credentialWord()} can read changed at this index.` : "Loading…"}</p>}
        </div>
      )}
    </SidePanel>
  );
}
