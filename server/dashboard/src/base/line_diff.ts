// Where two texts differ, line by line. Pure, and of bounded cost: between what they begin and end with alike, more than
// `pairs_max` pairs of lines aren't compared, but are one difference.
import { diffComm, type ICommResult } from "node-diff3";

/** A stretch of both texts: the same lines, or what stands in place of each other (one of them may be empty). */
export interface Stretch {
  same: boolean;
  one: string;
  other: string;
}

const pairs_max = 1_000_000;
const paired_lines_max = 200;

/** With their line ends. */
function linesOf(text: string): string[] {
  return text.match(/[^\n]*\n|[^\n]+$/g) ?? [];
}

export function diffLines(one: string, other: string): Stretch[] {
  if (one.endsWith("\n") || other.endsWith("\n")) return diffWholeLines(one, other);
  // Without an end of its own the last line would differ from the same one further up.
  const stretches = diffWholeLines(`${one}\n`, `${other}\n`);
  for (const side of ["one", "other"] as const) {
    const last = [...stretches].reverse().find((stretch) => stretch[side] !== "");
    if (last) last[side] = last[side].slice(0, -1);
  }
  return stretches.filter((stretch) => stretch.one || stretch.other);
}

function diffWholeLines(one: string, other: string): Stretch[] {
  const [ours, theirs] = [linesOf(one), linesOf(other)];
  const shorter = Math.min(ours.length, theirs.length);
  let head = 0;
  while (head < shorter && ours[head] === theirs[head]) head += 1;
  let tail = 0;
  while (tail < shorter - head && ours[ours.length - 1 - tail] === theirs[theirs.length - 1 - tail]) tail += 1;

  const stretches: Stretch[] = [];
  const add = (same: boolean, from_one: string, from_other: string) => {
    const last = stretches[stretches.length - 1];
    if (last?.same === same) {
      last.one += from_one;
      last.other += from_other;
    } else if (from_one || from_other) stretches.push({ same, one: from_one, other: from_other });
  };
  const alike = (lines: string[]) => add(true, lines.join(""), lines.join(""));
  alike(ours.slice(0, head));
  const [buffer1, buffer2] = [ours.slice(head, ours.length - tail), theirs.slice(head, theirs.length - tail)];
  const runs: ICommResult<string>[] = buffer1.length * buffer2.length > pairs_max ? [{ buffer1, buffer2 }] : diffComm(buffer1, buffer2);
  for (const run of runs) {
    if (run.common) alike(run.common);
    else add(false, run.buffer1.join(""), run.buffer2.join(""));
  }
  alike(ours.slice(ours.length - tail));
  return stretches;
}

export interface Part {
  text: string;
  changed: boolean;
}

/** What of a stretch has changed: in each line where both sides have as many (and not very many), else as one. */
export function changedParts(text: string, other: string): Part[] {
  const [lines, others] = [linesOf(text), linesOf(other)];
  const paired = lines.length === others.length && lines.length <= paired_lines_max;
  const pairs = paired ? lines.map((line, i) => [line, others[i] ?? ""] as const) : [[text, other] as const];
  const parts: Part[] = [];
  const add = (piece: string, changed: boolean) => {
    const last = parts[parts.length - 1];
    if (last?.changed === changed) last.text += piece;
    else if (piece) parts.push({ text: piece, changed });
  };
  for (const [own, their] of pairs) {
    const [before, changed, after] = changedPart(own, their);
    // Where nothing is alike, nothing stands out.
    const stands_out = /\S/.test(before + after);
    add(before, false);
    add(changed, stands_out);
    add(after, false);
  }
  return parts;
}

/** `text` in three: what it begins and ends with like `other`, and between them what differs. */
export function changedPart(text: string, other: string): [string, string, string] {
  const shorter = Math.min(text.length, other.length);
  let head = 0;
  while (head < shorter && text[head] === other[head]) head += 1;
  if (isPairHead(text, head - 1)) head -= 1;
  let tail = 0;
  while (tail < shorter - head && text[text.length - 1 - tail] === other[other.length - 1 - tail]) tail += 1;
  if (tail > 0 && isPairHead(text, text.length - tail - 1)) tail -= 1;
  return [text.slice(0, head), text.slice(head, text.length - tail), text.slice(text.length - tail)];
}

/** Whether a character begins there that takes two places. */
function isPairHead(text: string, position: number): boolean {
  return /[\ud800-\udbff]/.test(text.charAt(position));
}

export function lineCount(text: string): number {
  return linesOf(text).length;
}
