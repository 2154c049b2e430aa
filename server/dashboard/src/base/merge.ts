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

/** The texts end their lines with \n. Returns null if they are too large, or if the result would only be both texts. */
export function mergeTexts(base: string, mine: string, theirs: string): Merged | null {
  const texts = [base, mine, theirs];
  const by_lines = mergePieces(texts, (text) => text.split("\n"), "\n");
  if (!by_lines?.overlaps || texts.some((text) => text.trimEnd().includes("\n"))) return by_lines;
  // Programs write JSON in one line.
  const by_members = texts.every(isJson) ? mergePieces(texts, (text) => text.match(json_pieces) ?? [], "") : null;
  return by_members?.overlaps === 0 && isJson(by_members.text) ? by_members : null;
}
