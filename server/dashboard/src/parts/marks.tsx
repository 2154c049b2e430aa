// Several values of a list, marked to delete, export or copy them together.
import { useRef, useState } from "preact/hooks";
import { toJson } from "cairn-client/names";
import { getRequest } from "cairn-client/requests";
import { encodeValue, type Value } from "cairn-client/values";
import { cairn, connection } from "../connection/connection";
import { copyAndTell } from "./copy";
import { curlLine } from "../connection/curl";
import type { Seen } from "./delete_marked";
import { clickLink } from "../base/download";
import { counted } from "../base/format";
import { lazyView } from "./lazy_view";
import { partsOf } from "./parts_of";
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
    has: (position) => rows.at(position)?.index !== 0 && names.has(rows.at(position)?.name ?? ""),
    clear: () => {
      indexes.current.clear();
      setNames(new Set());
    },
  };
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
