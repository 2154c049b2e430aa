// The difference of two texts as rows to read: lines that went, lines that came, and a few of those around them. Pure.
import { changedPart, type Stretch } from "./line_diff";

export interface DiffRow {
  kind: "same" | "removed" | "added" | "skipped";
  /** What the line begins with, what of it has changed, and how it ends. */
  parts: [string, string, string];
}

const around_lines = 3;
// Fewer are shown: a line in their place would save nothing.
const skipped_min = 6;
const rows_max = 2000;

function linesOf(text: string): string[] {
  const lines = text.split("\n");
  if (lines[lines.length - 1] === "") lines.pop();
  return lines;
}

/** What has changed of a line, in whole words and numbers: of 250 and 2500 not only a zero. */
function changedWords(line: string, other: string): DiffRow["parts"] {
  const [begin, changed, end] = changedPart(line, other);
  const other_changed = other.slice(begin.length, other.length - end.length);
  const isWord = (text: string) => /^\w\w$/.test(text);
  const cuts = (one: string, next: string) => isWord(one.slice(-1) + next.charAt(0));
  const cuts_begin = cuts(begin, changed + end) || cuts(begin, other_changed + end);
  const cuts_end = cuts(begin + changed, end) || cuts(begin + other_changed, end);
  const head = cuts_begin ? begin.replace(/\b\w+$/, "") : begin;
  const tail = cuts_end ? end.replace(/^\w+/, "") : end;
  return [head, line.slice(head.length, line.length - tail.length), tail];
}

/** Lines that resemble those in their place follow each other, with a mark on what differs. */
function changedRows(old: string[], now: string[]): DiffRow[] {
  const pairs = old.map((line, i): DiffRow[] => [
    { kind: "removed", parts: changedWords(line, now[i] ?? "") },
    { kind: "added", parts: changedWords(now[i] ?? "", line) },
  ]);
  const resemble = ([{ parts }]: DiffRow[]) => /\S/.test(parts[0] + parts[2]);
  if (old.length === now.length && pairs.every(resemble)) return pairs.flat();
  const whole = (kind: DiffRow["kind"]) => (line: string): DiffRow => ({ kind, parts: [line, "", ""] });
  return [...old.map(whole("removed")), ...now.map(whole("added"))];
}

/** `one` of the stretches is the older text. */
export function diffRows(stretches: readonly Stretch[]): DiffRow[] {
  const rows = stretches.flatMap((stretch, i): DiffRow[] => {
    const [old, now] = [linesOf(stretch.one), linesOf(stretch.other)];
    if (!stretch.same) return changedRows(old, now);
    const same = old.map((line): DiffRow => ({ kind: "same", parts: [line, "", ""] }));
    const before = i === 0 ? 0 : around_lines;
    const after = i === stretches.length - 1 ? 0 : around_lines;
    const skipped = same.length - before - after;
    if (stretches.length === 1 || skipped < skipped_min) return same;
    const note: DiffRow = { kind: "skipped", parts: [`${skipped} unchanged lines`, "", ""] };
    return [...same.slice(0, before), note, ...same.slice(same.length - after)];
  });
  if (rows.length <= rows_max) return rows;
  const note: DiffRow = { kind: "skipped", parts: [`${rows.length - rows_max} more lines`, "", ""] };
  return [...rows.slice(0, rows_max), note];
}
