// Makes a write of one value the page's last change, also if its response is lost.
import type { PastChange } from "cairn-client/changes";
import type { Bytes } from "cairn-client/values";
import { visibleName } from "../base/bytes";
import { cairn, connection } from "../connection/connection";
import { mayBeApplied } from "../connection/leader";
import { session } from "../connection/session";
import { tell } from "../parts/toast";
import { sameBytes } from "./value_text";

export interface OwnWrite {
  name: string;
  /** Null: it is a deletion. */
  value: Bytes | null;
  /** The index that its condition names. Missing: the write creates the value. */
  replaces: number | undefined;
  comment: string | undefined;
}

function isResultOf(write: OwnWrite, { name, type, value, previous, comment, expired, expiryChanged }: PastChange): boolean {
  if (name !== write.name || previous?.index !== write.replaces || comment !== write.comment) return false;
  if (expired || expiryChanged) return false;
  return write.value === null ? type === "deleted" : type !== "deleted" && sameBytes(value, write.value);
}

/** Returns a function that looks for `write` in the history. Call this before the write is sent. */
function finderOf(write: OwnWrite): (signal: AbortSignal) => Promise<number[]> {
  const since = Math.max(write.replaces ?? 0, connection.get().cluster?.applied_index ?? 0);
  const by = session.get().session?.name || undefined;
  return async (signal) => {
    for await (const change of cairn.changes({ prefix: write.name, since, by, signal })) {
      if (isResultOf(write, change)) return [change.index];
    }
    return [];
  };
}

/** `send` makes the write and returns its index. `text` is the message of success. */
export async function writeWithUndo(write: OwnWrite, text: string, send: () => Promise<number>): Promise<number> {
  const settle = finderOf(write);
  try {
    const index = await send();
    tell(text, [index], text.includes(visibleName(write.name) + " is now") ? {} : { name: write.name });
    return index;
  } catch (error) {
    const subject = `The ${write.value === null ? "deletion" : "change"} of ${visibleName(write.name)}`;
    if (mayBeApplied(error)) tell(`${subject} may have been applied.`, [], { settle });
    throw error;
  }
}

/** Deletes only the version with this index. Unlike DELETE, a transaction returns the index that Undo needs. */
export async function deleteValue(name: string, index: number, comment: string | undefined): Promise<void> {
  const send = async () => (await cairn.txn([{ delete: { name, index } }], { comment })).index;
  await writeWithUndo({ name, value: null, replaces: index, comment }, "Value deleted.", send);
}
