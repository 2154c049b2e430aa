// Several values of a list, marked to delete, export or copy them together.
import { useMemo, useRef, useState } from "preact/hooks";
import { toJson } from "cairn-client/names";
import { getRequest, transactionRequest, type Operation } from "cairn-client/requests";
import { encodeValue, type Value } from "cairn-client/values";
import { visibleName } from "../base/bytes";
import { cairn, connection } from "../connection/connection";
import { copyAndTell } from "../parts/copy";
import { curlLine } from "../connection/curl";
import { Confirm } from "../parts/dialog";
import { clickLink } from "../base/download";
import { counted } from "../base/format";
import { tell } from "../parts/toast";
import type { RowList } from "./value_rows";

export interface Marks {
  names: ReadonlySet<string>;
  has(position: number): boolean;
  toggle(position: number, extend: boolean): void;
  clear(): void;
}

/** Folders can't be marked. */
export function useMarks(rows: RowList): Marks {
  const [names, setNames] = useState<ReadonlySet<string>>(new Set());
  const last = useRef("");
  const toggle = (position: number, extend: boolean) => {
    const from = extend ? Math.max(0, rows.find(last.current)) : position;
    const next = new Set(names);
    for (let i = Math.min(from, position); i <= Math.max(from, position); i += 1) {
      const row = rows.at(i);
      if (!row || row.index === 0) continue;
      if (extend || !next.delete(row.name)) next.add(row.name);
    }
    last.current = rows.at(position)?.name ?? "";
    setNames(next);
  };
  return {
    names,
    toggle,
    has: (position) => names.has(rows.at(position)?.name ?? ""),
    clear: () => setNames(new Set()),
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
  clickLink(url, "cairn-values.ndjson");
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
  tell(`Exported ${counted(lines.length, "value")}.`);
}

function deletionsOf(names: readonly string[]): Operation[] {
  return names.map((name) => ({ delete: { name } }));
}

function DeleteAll({ names, onClose }: { names: readonly string[]; onClose(): void }) {
  const { base } = connection.get();
  const parts = useMemo(() => partsOf(names, operations_max), [names]);
  const run = async () => {
    let deleted = 0;
    for (const part of parts) {
      const { results } = await cairn.txn(deletionsOf(part));
      deleted += results.filter((result) => result.deleted).length;
    }
    return `${counted(deleted, "value")} deleted.`;
  };
  const lines = () => parts.map((part) => curlLine(base, transactionRequest(deletionsOf(part)))).join("\n");
  return (
    <Confirm title={`Delete ${counted(names.length, "value")}?`} action="Delete" dangerous onClose={onClose} run={run}>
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
        You can restore each one from its history.
      </p>
      <button type="button" class="quiet" onClick={() => void copyAndTell(lines())}>
        Copy as curl
      </button>
    </Confirm>
  );
}

export function MarkBar({ marks, may_delete }: { marks: Marks; may_delete: boolean }) {
  const [deleting, setDeleting] = useState<string[] | null>(null);
  const names = [...marks.names];
  const { base } = connection.get();
  if (names.length === 0 && !deleting) return null;
  const copy = () => copyAndTell(names.map((name) => curlLine(base, getRequest(name))).join("\n"));
  const save = () => exportValues(names).catch((error: Error) => tell(`Export failed: ${error.message}`));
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
        <button type="button" class="danger" onClick={() => setDeleting(names)}>
          Delete…
        </button>
      )}
      <button type="button" class="quiet" onClick={marks.clear}>
        Clear
      </button>
      {deleting && (
        <DeleteAll
          names={deleting}
          onClose={() => {
            setDeleting(null);
            marks.clear();
          }}
        />
      )}
    </div>
  );
}
