// Several values of a list, marked to delete, export or copy them together.
import { useMemo, useRef, useState } from "preact/hooks";
import { hasStatus } from "cairn-client/error";
import { toJson } from "cairn-client/names";
import { getRequest, transactionRequest, type Operation } from "cairn-client/requests";
import { encodeValue, type Value } from "cairn-client/values";
import { visibleName } from "../base/bytes";
import { cairn, connection } from "../connection/connection";
import { copyAndTell } from "./copy";
import { curlLine } from "../connection/curl";
import { Confirm } from "./dialog";
import { clickLink } from "../base/download";
import { count, counted } from "../base/format";
import { EndsWith } from "./ends_with";
import { tell } from "./toast";
import { fileStem } from "./target";

export interface Marks {
  names: ReadonlySet<string>;
  /** As the list shows it now, or else as it did when it was marked. */
  indexOf(name: string): number;
  has(position: number): boolean;
  toggle(position: number, extend: boolean): void;
  clear(): void;
}

interface Rows {
  at(position: number): Seen | undefined;
  /** -1: it isn't there. */
  find(name: string): number;
}

/** Folders can't be marked. */
export function useMarks(rows: Rows): Marks {
  const [names, setNames] = useState<ReadonlySet<string>>(new Set());
  const last = useRef("");
  const indexes = useRef(new Map<string, number>());
  const toggle = (position: number, extend: boolean) => {
    const from = extend ? Math.max(0, rows.find(last.current)) : position;
    const next = new Set(names);
    for (let i = Math.min(from, position); i <= Math.max(from, position); i += 1) {
      const row = rows.at(i);
      if (!row || row.index === 0) continue;
      if (extend || !next.delete(row.name)) next.add(row.name);
      indexes.current.set(row.name, row.index);
    }
    last.current = rows.at(position)?.name ?? "";
    setNames(next);
  };
  return {
    names,
    toggle,
    indexOf: (name) => rows.at(rows.find(name))?.index || (indexes.current.get(name) ?? 0),
    has: (position) => names.has(rows.at(position)?.name ?? ""),
    clear: () => {
      indexes.current.clear();
      setNames(new Set());
    },
  };
}

const operations_max = 128;
const reads_at_once = 16;
const shown_max = 8;

/** In parts of at most `size`. Pure. */
export function partsOf<Item>(items: readonly Item[], size: number): Item[][] {
  const count = Math.ceil(items.length / size);
  return Array.from({ length: count }, (_, i) => items.slice(i * size, (i + 1) * size));
}

/** As `cairn export` writes it. Pure. */
export function exportLine({ value, index, expire, lease, name }: Value): string {
  return `${toJson({ name, ...encodeValue(value), index, expire, lease })}\n`;
}

/** As a file for `cairn import`. */
async function exportValues(names: readonly string[]): Promise<void> {
  const lines: string[] = [];
  for (const part of partsOf(names, reads_at_once)) {
    const values = await Promise.all(part.map((name) => cairn.get(name)));
    // Those that are gone by now are left out.
    lines.push(...values.flatMap((value) => (value ? [exportLine(value)] : [])));
  }
  const url = URL.createObjectURL(new Blob(lines, { type: "application/x-ndjson" }));
  clickLink(url, `${fileStem()}-values.ndjson`);
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
  tell(`Exported ${counted(lines.length, "value")}.`);
}

/** A value as the list showed it. */
interface Seen {
  name: string;
  index: number;
}

function deletionsOf(values: readonly Seen[]): Operation[] {
  return values.map(({ name, index }) => ({ delete: { name, index } }));
}

/** In one transaction, without those that are gone. Returns how many it deleted, or the name of one that has changed. */
async function deleteUnchanged(values: readonly Seen[], onWrite: (index: number) => void): Promise<number | string> {
  for (let left = values; left.length > 0; ) {
    try {
      onWrite((await cairn.txn(deletionsOf(left))).index);
      return left.length;
    } catch (error) {
      if (!hasStatus(error, 412) || !error.failed?.length) throw error;
      const { failed } = error;
      const changed = failed.find(({ currentIndex }) => currentIndex);
      if (changed) return changed.name;
      left = left.filter((_, i) => !failed.some(({ operation }) => operation === i));
    }
  }
  return 0;
}

function DeleteAll({ values, onClose }: { values: readonly Seen[]; onClose(is_done: boolean): void }) {
  const { base } = connection.get();
  const names = useMemo(() => values.map(({ name }) => name), [values]);
  const parts = useMemo(() => partsOf(values, operations_max), [values]);
  const [stage, setStage] = useState<"looking" | "asking" | "done">("looking");
  const run = async () => {
    let deleted = 0;
    const indexes: number[] = [];
    for (const part of parts) {
      const outcome = await deleteUnchanged(part, (index) => indexes.push(index));
      if (typeof outcome === "string") {
        const state = deleted === 0 ? "Nothing was deleted." : `Stopped after deleting ${counted(deleted, "value")}.`;
        throw new Error(`${visibleName(outcome)} has changed meanwhile. ${state} Check it, and select it again.`);
      }
      deleted += outcome;
    }
    setStage("done");
    const gone = values.length - deleted;
    return { indexes, text: `${counted(deleted, "value")} deleted.${gone > 0 ? ` ${count(gone)} had ended already.` : ""}` };
  };
  const lines = () => parts.map((part) => curlLine(base, transactionRequest(deletionsOf(part)))).join("\n");
  return (
    <Confirm
      title={`Delete ${counted(names.length, "value")}?`}
      action="Delete"
      dangerous
      disabled={stage === "looking"}
      onClose={() => onClose(stage === "done")}
      run={run}
    >
      <ul class="names">
        {names.slice(0, shown_max).map((name) => (
          <li key={name} class="mono cut">
            {visibleName(name)}
          </li>
        ))}
        {names.length > shown_max && <li>and {names.length - shown_max} more</li>}
      </ul>
      <p>
        {parts.length === 1
          ? "They are deleted in one transaction: all of them or none."
          : `They are deleted in ${parts.length} transactions.`}{" "}
        If one has changed meanwhile, the deletion stops. You can restore each one from its history.
      </p>
      {stage !== "done" && <EndsWith names={names} onShown={() => setStage("asking")} />}
      <button type="button" class="quiet" onClick={() => void copyAndTell(lines())}>
        Copy as curl
      </button>
    </Confirm>
  );
}

export function MarkBar({ marks, may_delete }: { marks: Marks; may_delete: boolean }) {
  const [deleting, setDeleting] = useState<Seen[] | null>(null);
  const names = [...marks.names];
  const { base } = connection.get();
  if (names.length === 0 && !deleting) return null;
  const copy = () => copyAndTell(names.map((name) => curlLine(base, getRequest(name))).join("\n"));
  const save = () => exportValues(names).catch((error: Error) => tell(`Export failed: ${error.message}`));
  const ask = () => setDeleting(names.map((name) => ({ name, index: marks.indexOf(name) })));
  return (
    <div class="mark-bar" role="group" aria-label="Selected values">
      <b>{counted(names.length, "value")} selected</b>
      <button type="button" onClick={() => void copy()}>
        Copy as curl
      </button>
      <button type="button" onClick={() => void save()}>
        Export
      </button>
      {may_delete && (
        <button type="button" class="danger" onClick={ask}>
          Delete…
        </button>
      )}
      <button type="button" class="quiet" onClick={marks.clear}>
        Clear
      </button>
      {deleting && (
        <DeleteAll
          values={deleting}
          onClose={(is_done) => {
            setDeleting(null);
            if (is_done) marks.clear();
          }}
        />
      )}
    </div>
  );
}
