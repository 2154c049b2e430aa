// The rows of a list of values, in name order: values, and folders of those whose names go on. Pure.
import type { Bytes, Expiry, Value } from "cairn-client/values";
import { previewOf } from "../base/preview";

export interface Row extends Expiry {
  /** Of a folder: with the slash at its end. A value with the same name is listed inside the folder. */
  name: string;
  /** Of its last write; 0: it is a folder. */
  index: number;
  /** The beginning of the value: the rest stays with the cluster. */
  text: string;
  is_binary: boolean;
}

export function rowOf({ name, value, index, expire, lease }: Value): Row {
  return { name, index, text: previewOf(value), is_binary: typeof value !== "string", expire, lease };
}

export function folderRow(name: string): Row {
  return { name, index: 0, text: "", is_binary: false };
}

/** The row under which a value is found in a folder: its own, or that of a folder in it. */
export function levelName(prefix: string, name: string): string {
  const end = name.indexOf("/", prefix.length);
  return end < 0 ? name : name.slice(0, end + 1);
}

/** Whether name or text contain every word, as a node finds them. */
export function containsWords(search: string, name: string, value: Bytes): boolean {
  const text = `${name}\n${typeof value === "string" ? value : ""}`.toLowerCase();
  return search
    .toLowerCase()
    .split(" ")
    .every((word) => text.includes(word));
}

export class RowList {
  private rows: Row[] = [];

  get count(): number {
    return this.rows.length;
  }

  at(position: number): Row | undefined {
    return this.rows[position];
  }

  /** Where it is, or would be. */
  private place(name: string): number {
    let [from, to] = [0, this.rows.length];
    while (from < to) {
      const middle = (from + to) >> 1;
      if ((this.rows[middle] as Row).name < name) from = middle + 1;
      else to = middle;
    }
    return from;
  }

  /** -1: it isn't there. */
  find(name: string): number {
    const position = this.place(name);
    return this.rows[position]?.name === name ? position : -1;
  }

  /** Unless it is older than what is there. */
  put(row: Row): void {
    const position = this.place(row.name);
    const before = this.rows[position];
    if (before?.name !== row.name) this.rows.splice(position, 0, row);
    else if (before.index <= row.index) this.rows[position] = row;
  }

  /** Unless it was written after that index. */
  remove(name: string, index = Infinity): void {
    const position = this.find(name);
    if (position >= 0 && (this.rows[position] as Row).index <= index) this.rows.splice(position, 1);
  }
}
