// Builds the values of a folder from the messages of a watch, in whole transactions.
import { binaryOf, isText, nameOf } from "./names.js";
import type { StreamMessage } from "./requests.js";
import { decodeValue, type Bytes } from "./values.js";

const recent_indexes_max = 1000;

function isSame(one: Bytes | null, other: Bytes | null): boolean {
  if (!(one instanceof Uint8Array && other instanceof Uint8Array)) return one === other;
  return one.length === other.length && one.every((byte, i) => byte === other[i]);
}

export class FolderValues {
  /** The index of the last update or heartbeat. */
  last_index = 0;
  is_synced = false;
  /** The values include all writes up to this index. */
  private complete_index = 0;
  /** An update proves only its own index: a node skips an overwritten value, and sends the newer one later. */
  private readonly recent_indexes: number[] = [];
  private readonly values = new Map<string, Bytes>();
  /** The incomplete transaction or download. Null is a deletion. */
  private readonly draft = new Map<string, Bytes | null>();
  private copy: ReadonlyMap<string, Bytes> | undefined;

  constructor(private readonly prefix: string) {}

  /** The same object until a value changes. It is copied on demand, because a folder can be large and busy. */
  snapshot(): ReadonlyMap<string, Bytes> {
    return (this.copy ??= new Map(this.values));
  }

  includes(index: number): boolean {
    return index <= this.complete_index || this.recent_indexes.includes(index);
  }

  /** The next messages have all current values, perhaps of a cluster that counts its indexes anew. */
  restart(): void {
    this.last_index = this.complete_index = this.recent_indexes.length = 0;
    this.is_synced = false;
    this.draft.clear();
    for (const name of this.values.keys()) this.draft.set(name, null);
  }

  /** Returns whether the message confirms that the values are current. */
  take(message: StreamMessage): boolean {
    const { type, name = "", cursor, more } = message;
    if (type === "gap") this.restart();
    if (type === "synced") this.is_synced = true;
    if (type === "value") this.draft.set(this.withoutPrefix(name), decodeValue(message));
    if (!this.is_synced || more) return false;
    // A cursor with a dot is inside a transaction.
    if (type === "progress" && (this.draft.size > 0 || cursor.includes("."))) return this.draft.size === 0;
    this.commit();
    this.last_index = parseInt(cursor);
    if (type !== "value") this.complete_index = this.last_index;
    else if (this.recent_indexes.push(this.last_index) > recent_indexes_max) this.recent_indexes.shift();
    return true;
  }

  private commit(): void {
    for (const [name, value] of this.draft) {
      if (isSame(this.values.get(name) ?? null, value)) continue;
      this.copy = undefined;
      if (value === null) this.values.delete(name);
      else this.values.set(name, value);
    }
    this.draft.clear();
  }

  /** A prefix of bytes can end inside a character of the name. */
  private withoutPrefix(name: string): string {
    return isText(this.prefix) ? name.slice(this.prefix.length) : nameOf(binaryOf(name).slice(binaryOf(this.prefix).length));
  }
}
