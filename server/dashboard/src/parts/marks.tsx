// Several values of a list, marked to delete, export or copy them together.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { toJson } from "cairn-client/names";
import { getRequest } from "cairn-client/requests";
import { encodeValue, type Value } from "cairn-client/values";
import { cairn, connection } from "../connection/connection";
import { copyAndTell } from "./copy";
import { curlLine } from "../connection/curl";
import type { Seen } from "./delete_marked";
import { visibleName } from "../base/bytes";
import { clickLink } from "../base/download";
import { counted } from "../base/format";
import { place } from "../base/place";
import { lazyView } from "./lazy_view";
import { keepFocus } from "./list_focus";
import { partsOf } from "./parts_of";
import { tell } from "./toast";
import { fileStem } from "./target";

export interface Marks {
  names: ReadonlySet<string>;
  /** As the list shows it now, or else as it did when it was marked. */
  indexOf(name: string): number;
  has(position: number): boolean;
  toggle(position: number, extend: boolean): void;
  startAt(position: number): void;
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
  /** A range begins at the row that was last marked, moved to or opened. */
  const last = useRef("");
  const opened = useRef<string | null>(null);
  const { name: open_name } = place.get();
  if (open_name && open_name !== opened.current) last.current = open_name;
  opened.current = open_name;
  const startAt = (position: number) => void (last.current = rows.at(position)?.name ?? "");
  const indexes = useRef(new Map<string, number>());
  const toggle = (position: number, extend: boolean) => {
    const start = extend ? rows.find(last.current) : -1;
    const from = start < 0 ? position : start;
    const next = new Set(names);
    for (let i = Math.min(from, position); i <= Math.max(from, position); i += 1) {
      const row = rows.at(i);
      if (!row || row.index === 0) continue;
      if (extend || !next.delete(row.name)) next.add(row.name);
      indexes.current.set(row.name, row.index);
    }
    startAt(position);
    setNames(next);
  };
  return {
    names,
    toggle,
    startAt,
    indexOf: (name) => rows.at(rows.find(name))?.index || (indexes.current.get(name) ?? 0),
    has: (position) => rows.at(position)?.index !== 0 && names.has(rows.at(position)?.name ?? ""),
    clear: () => {
      indexes.current.clear();
      setNames(new Set());
    },
  };
}

/** Don't memoize it: `onMark` belongs to the current selection and to the row's current position. */
export function MarkBox({ name, marked, onMark }: { name: string; marked: boolean; onMark(extend: boolean): void }) {
  return <input type="checkbox" tabIndex={-1} aria-label={`Select ${visibleName(name)}`} checked={marked} onClick={({ shiftKey }) => onMark(shiftKey)} />;
}

const reads_at_once = 16;

/** As `cairn export` writes it. Pure. */
export function exportLine({ value, index, expire, lease, lock, type, name }: Value): string {
  return `${toJson({ name, ...encodeValue(value), index, expire, lease, lock, type })}\n`;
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

const DeleteAll = lazyView(async () => (await import("./delete_marked")).DeleteAll);

export function MarkBar({ marks, may_delete }: { marks: Marks; may_delete: boolean }) {
  const [deleting, setDeleting] = useState<Seen[] | null>(null);
  const names = [...marks.names];
  const { base } = connection.get();
  const is_shown = names.length > 0 || deleting !== null;
  useLayoutEffect(() => (is_shown ? () => void setTimeout(keepFocus) : undefined), [is_shown]);
  if (!is_shown) return null;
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
