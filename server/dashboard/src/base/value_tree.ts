// Folders that open in place: the rows of several listings as one tree. Pure.
import type { Usage } from "cairn-client/client";
import { count, counted } from "./format";
import { folderRow, levelName, type Row, type RowList } from "./value_rows";

/** What was read of one folder. */
export interface Listing {
  rows: readonly Row[];
  /** It has the values at any depth and no rows for folders. Otherwise it has one level. */
  is_whole: boolean;
  /** Why it has no rows yet, or why some are missing; empty: nothing to report. */
  note: string;
}

/** By a folder's name, whether the user has opened or closed it. */
export type Choices = ReadonlyMap<string, boolean>;

const small_values_max = 150;
const small_bytes_max = 256 << 10;
/** A folder that has grown to this many values is listed by levels again. */
export const whole_values_max = 200;
// One name with hundreds of slashes must not fill the list.
const open_depth_max = 8;

export const loading_note = "Loading…";

/** Whether to read and show a folder with everything below it. */
export function isSmall(usage: Usage | null): boolean {
  return usage !== null && usage.values <= small_values_max && usage.bytes <= small_bytes_max;
}

function addWhole(tree: Row[], prefix: string, values: readonly Row[], choices: Choices): void {
  const folders = new Map<string, boolean>();
  for (const value of values) {
    let is_shown = true;
    let depth = 0;
    for (let end = value.name.indexOf("/", prefix.length); end >= 0 && is_shown; end = value.name.indexOf("/", end + 1)) {
      const name = value.name.slice(0, end + 1);
      is_shown = choices.get(name) ?? depth < open_depth_max;
      if (!folders.has(name)) tree.push({ ...folderRow(name), open: is_shown ? { is_whole: true, note: "" } : undefined });
      folders.set(name, is_shown);
      depth += 1;
    }
    if (is_shown) tree.push(value);
  }
}

/** The rows below `prefix` in name order. `listingOf` returns undefined for a folder that nobody has begun to read. */
export function treeRows(prefix: string, listingOf: (folder: string) => Listing | undefined, choices: Choices): Row[] {
  const tree: Row[] = [];
  const add = (folder: string, { rows, is_whole }: Listing) => {
    if (is_whole) return addWhole(tree, folder, rows, choices);
    for (const row of rows) {
      if (row.index === 0 && choices.get(row.name)) {
        const inner = listingOf(row.name) ?? { rows: [], is_whole: false, note: loading_note };
        tree.push({ ...row, open: { is_whole: inner.is_whole, note: inner.note } });
        add(row.name, inner);
      } else tree.push(row);
    }
    return undefined;
  };
  const top = listingOf(prefix);
  if (top) add(prefix, top);
  return tree;
}

/** Open folders don't count, so that a tree that is shown whole has as many values as its folder. */
export function treeCountText(rows: readonly Row[], is_complete: boolean): string {
  let [values, closed] = [0, 0];
  for (const { index, open } of rows) {
    if (index !== 0) values += 1;
    else if (!open) closed += 1;
  }
  const text = (total: number, noun: string) => (is_complete ? counted(total, noun) : `${count(total)}+ ${noun}s`);
  if (closed === 0) return text(values, "value");
  return values === 0 ? text(closed, "closed folder") : `${text(values, "value")} and ${text(closed, "closed folder")}`;
}

/** The folder that a row is directly in, and how many open folders are around it. */
export function nestingOf(prefix: string, { name, index }: Row): { parent: string; depth: number } {
  const parts = name.slice(prefix.length, index === 0 ? -1 : undefined).split("/");
  const depth = parts.length - 1;
  return { parent: prefix + parts.slice(0, depth).map((part) => `${part}/`).join(""), depth };
}

/** A folder and a value can have the same name. */
export type RowName = Pick<Row, "name" | "index">;

/** The position of that row, or of the closed folder that hides it; -1: it is gone. */
export function findInTree(rows: RowList, prefix: string, wanted: RowName): number {
  let folder = prefix;
  while (wanted.name.includes("/", folder.length)) {
    folder = levelName(folder, wanted.name);
    const position = rows.findRow({ name: folder, index: 0 });
    if (!rows.at(position)?.open) return position;
  }
  return rows.findRow(wanted);
}
