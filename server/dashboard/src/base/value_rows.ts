// The rows of a list of values, in name order: values, and folders of those whose names go on. Pure.
import { binaryOf } from "cairn-client/names";
import type { Bytes, Expiry, Value } from "cairn-client/values";
import { visibleName } from "./bytes";
import { kubernetesKind } from "./kubernetes";
import { maskedPreviewOf, previewOf } from "./preview";
import { flagOf, type Flag } from "./flag_text";
import { respelled } from "./spellings";

export interface Row extends Expiry {
  /** Of a folder: with the slash at its end. A value with the same name is listed inside the folder. */
  name: string;
  /** orderOf(name) */
  order: string;
  /** Of its last write; 0: it is a folder. */
  index: number;
  /** The beginning of the value: the rest stays with the cluster. */
  text: string;
  /** The same without the passwords inside the value, if it has any. */
  masked?: string;
  is_binary: boolean;
  lock?: boolean;
  flag?: Flag;
  /** When and with which token it was written, if that is known. */
  at_ms?: number;
  by?: string;
  /** The stream left a question open: who wrote this value, or whether this folder is empty now. */
  is_unsure?: boolean;
  /** It was deleted, and only keeps its place while the list holds still. */
  is_gone?: boolean;
  /** Of a folder whose rows follow it in a tree; see Listing. */
  open?: { is_whole: boolean; note: string };
}

/** These strings sort as the names do on a node. */
export function orderOf(name: string): string {
  return /^[\0-\x7f]*$/.test(name) ? name : binaryOf(name);
}

export function rowOf({ name, value, index, expire, lease, lock }: Value, more: Partial<Row> = {}): Row {
  const is_binary = typeof value !== "string" || kubernetesKind(value) !== null;
  const [text, masked] = [previewOf(value), maskedPreviewOf(value)];
  return { name, order: orderOf(name), index, text, masked, is_binary, flag: flagOf(value), expire, lease, lock, ...more };
}

export function folderRow(name: string): Row {
  return { name, order: orderOf(name), index: 0, text: "", is_binary: false };
}

/** The row under which a value is found in a folder: its own, or that of a folder in it. */
export function levelName(prefix: string, name: string): string {
  const end = name.indexOf("/", prefix.length);
  return end < 0 ? name : name.slice(0, end + 1);
}

/** Whether name or text contain every word, as a node finds them. A name also matches as it is shown, and in other spellings. */
export function containsWords(search: string, name: string, value: Bytes): boolean {
  const text = `${name}\n${visibleName(name)}\n${typeof value === "string" ? value : ""}`.toLowerCase();
  return respelled(search, name)
    .toLowerCase()
    .split(" ")
    .every((word) => text.includes(word));
}

export const search_limit_text = "The search covers names and the first 16 KiB of each value.";

const search_bytes_max = 512;

/** What a node can search for: UTF-8 of a limited length, and not the symbols of visibleName(). It may find more. */
export function nodeSearch(search: string): string {
  const text = search.replace(/\\x[89a-f][0-9a-f]|[\u2400-\u241f\u2423\ufffd\p{Surrogate}]/giu, " ").trim();
  // Long names differ at their end.
  return orderOf(text).length <= search_bytes_max ? text : [...text].slice(-search_bytes_max / 4).join("");
}

export class RowList {
  constructor(private rows: Row[] = []) {}

  get count(): number {
    return this.rows.length;
  }

  get all(): readonly Row[] {
    return this.rows;
  }

  at(position: number): Row | undefined {
    return this.rows[position];
  }

  slice(from: number, to: number): Row[] {
    return this.rows.slice(from, to);
  }

  /** The position of the first row behind this name. */
  after(name: string): number {
    const order = orderOf(name);
    let [from, to] = [0, this.rows.length];
    while (from < to) {
      const middle = (from + to) >> 1;
      if ((this.rows[middle] as Row).order <= order) from = middle + 1;
      else to = middle;
    }
    return from;
  }

  /** -1: it isn't there. */
  find(name: string): number {
    const position = this.after(name) - 1;
    return this.rows[position]?.name === name ? position : -1;
  }

  /** In a tree, an open folder can be followed by a value of the same name. Index 0 means the folder. */
  findRow({ name, index }: Pick<Row, "name" | "index">): number {
    const last = this.find(name);
    const isIt = (row: Row | undefined) => row?.name === name && (row.index === 0) === (index === 0);
    return [last, last - 1].find((position) => isIt(this.rows[position])) ?? -1;
  }

  /** Unless it is no newer than the value that is there. */
  put(row: Row): void {
    const position = this.after(row.name);
    const before = this.rows[position - 1];
    if (before?.name !== row.name) this.rows.splice(position, 0, row);
    else if (before.index < row.index || row.index === 0) this.rows[position - 1] = row;
  }

  /** Unless it was written after that index. */
  remove(name: string, index = Infinity): void {
    const position = this.find(name);
    if (position >= 0 && (this.rows[position] as Row).index <= index) this.rows.splice(position, 1);
  }

  /** A page takes the place of the rows behind `after`, up to and including `last`; null: up to the end. */
  replace(after: string, last: string | null, page: readonly Row[]): void {
    const from = this.after(after);
    const sorted = [...page].sort((one, other) => (one.order < other.order ? -1 : 1));
    this.rows.splice(from, (last === null ? this.count : this.after(last)) - from, ...sorted);
  }

  /**
   * A copy to draw, in which no row comes or goes among the neighbours `still`. With `is_top`, none comes before them
   * either. `waiting` counts the rows that would have, except open folders, which only come and go with their values.
   */
  heldAt(still: readonly Row[], is_top: boolean): { rows: RowList; waiting: number } {
    const [first, last] = [still[0], still.at(-1)];
    if (!first || !last) return { rows: new RowList(this.rows.slice()), waiting: 0 };
    const [first_at, last_at] = [this.findRow(first), this.findRow(last)];
    const from = is_top ? 0 : first_at < 0 ? this.after(first.name) : first_at;
    const to = last_at < 0 ? this.after(last.name) : last_at + 1;
    const held = still.map((row) => this.rows[this.findRow(row)] ?? (row.is_gone ? row : { ...row, is_gone: true }));
    const leaves = held.filter((row) => !row.open);
    const gone = leaves.filter((row) => row.is_gone).length;
    const added = this.rows.slice(from, to).filter((row) => !row.open).length - (leaves.length - gone);
    return { rows: new RowList(this.rows.slice(0, from).concat(held, this.rows.slice(to))), waiting: added + gone };
  }
}
