// Combines two edits of one text, with node-diff3. Pure.
import { diff3Merge } from "node-diff3";
import { isJson } from "./json_text";
import { conflict_markers } from "./merge_markers";

export interface Merged {
  text: string;
  /** How many places both have changed in different ways. `text` has both versions of each, between markers. */
  overlaps: number;
}

// The library's time and memory grow with the pairs of equal lines. More could block the page for seconds.
const equal_pairs_max = 10_000_000;

/** Lines that both texts begin with cost nothing. */
function equalPairs(base: readonly string[], edited: readonly string[]): number {
  let head = 0;
  while (head < base.length && base[head] === edited[head]) head += 1;
  const counts = new Map<string, number>();
  for (const piece of base.slice(head)) counts.set(piece, (counts.get(piece) ?? 0) + 1);
  return edited.slice(head).reduce((sum, piece) => sum + (counts.get(piece) ?? 0), 0);
}

function mergePieces(texts: readonly string[], split: (text: string) => string[], separator: string): Merged | null {
  const [base = [], mine = [], theirs = []] = texts.map(split);
  if (equalPairs(base, mine) + equalPairs(base, theirs) > equal_pairs_max) return null;
  const regions = diff3Merge(mine, base, theirs);
  const [begin, middle, end] = conflict_markers;
  const pieces = regions.flatMap(({ ok, conflict }) => ok ?? [begin, ...conflict.a, middle, ...conflict.b, end]);
  return { text: pieces.join(separator), overlaps: regions.filter(({ conflict }) => conflict).length };
}

/** The members of JSON, and the commas and brackets between them. */
const json_pieces = /(?:"[^"\\]*(?:\\.[^"\\]*)*"|[^",{}[\]]+)+|[^]/g;

const isObject = (value: unknown): value is object => typeof value === "object" && value !== null && !Array.isArray(value);

/** `versions`: the parsed base, both edits and their merge. An array that both have changed passes: its items have no keys. */
function hasBothEdits(versions: readonly unknown[]): boolean {
  if (versions.slice(1).every(isObject)) {
    const members = versions.map((version) => new Map(isObject(version) ? Object.entries(version) : []));
    const keys = new Set(members.flatMap((own) => [...own.keys()]));
    return [...keys].every((key) => hasBothEdits(members.map((own) => own.get(key))));
  }
  const [base, mine, theirs, merged] = versions.map((version) => JSON.stringify(version));
  if (mine === base) return merged === theirs;
  return theirs === base || theirs === mine ? merged === mine : versions.every(Array.isArray);
}

/** A merge of texts knows no keys. If one edit has reordered them, it can apply the other edit to the wrong one. */
function isWrongJson(texts: readonly string[]): boolean {
  try {
    return !hasBothEdits(texts.map((text): unknown => JSON.parse(text)));
  } catch {
    return false;
  }
}

/** By its text without a final comma, the position of each line that occurs once. */
function uniqueLines(lines: readonly string[]): Map<string, number> {
  const positions = new Map<string, number>();
  for (const [position, line] of lines.entries()) {
    const text = line.replace(/,$/, "");
    positions.set(text, positions.has(text) ? -1 : position);
  }
  return new Map([...positions].filter(([, position]) => position >= 0));
}

/** The part of `base` in which `edited` has put lines into another order; empty: there is none. */
function reorderedPart(base: string, edited: string): string {
  const lines = base.split("\n");
  const before = uniqueLines(lines);
  const order = [...uniqueLines(edited.split("\n")).keys()].flatMap((text) => before.get(text) ?? []);
  const sorted = [...order].sort((one, other) => one - other);
  const moved = sorted.flatMap((position, i) => (position === order[i] ? [] : [i]));
  return moved.length === 0 ? "" : lines.slice(sorted[moved[0] ?? 0], sorted[(moved.at(-1) ?? 0) + 1]).join("\n");
}

function mergeAsText(texts: readonly string[]): Merged | null {
  const by_lines = mergePieces(texts, (text) => text.split("\n"), "\n");
  if (!by_lines?.overlaps || texts.some((text) => text.trimEnd().includes("\n"))) return by_lines;
  // Programs write JSON in one line.
  const by_members = texts.every(isJson) ? mergePieces(texts, (text) => text.match(json_pieces) ?? [], "") : null;
  return by_members?.overlaps === 0 && isJson(by_members.text) ? by_members : null;
}

/** The texts end their lines with \n. Returns null if they are too large, or if the result could be wrong or is only both texts. */
export function mergeTexts(base: string, mine: string, theirs: string): Merged | null {
  // Among blocks that look alike, an edit would stay at its place while its block moves.
  if (!mine.includes(reorderedPart(base, theirs)) || !theirs.includes(reorderedPart(base, mine))) return null;
  const merged = mergeAsText([base, mine, theirs]);
  return merged && isWrongJson([base, mine, theirs, merged.text]) ? null : merged;
}
