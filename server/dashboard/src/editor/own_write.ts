// Makes a write of one value the page's last change, also if its response is lost.
import type { Bytes } from "cairn-client/values";
import { visibleName } from "../base/bytes";
import { cairn, connection } from "../connection/connection";
import { mayBeApplied } from "../connection/leader";
import { newestOwnIndex } from "../parts/last_change";
import { findWrite } from "../parts/lost_write";
import { tell } from "../parts/toast";

export interface OwnWrite {
  name: string;
  /** Null: it is a deletion. */
  value: Bytes | null;
  /** The index that its condition names. Missing: the write creates the value. */
  replaces: number | undefined;
  comment: string | undefined;
}

/** Returns a function that looks for the write in the history. Call this before the write is sent. */
function finderOf({ name, value, replaces, comment }: OwnWrite): (signal: AbortSignal) => Promise<number[]> {
  // The last poll can be older than an equal write of this page, which must not be taken for this one.
  const since = Math.max(replaces ?? 0, newestOwnIndex(), connection.get().cluster?.applied_index ?? 0);
  const type = value === null ? "deleted" : replaces ? "updated" : "created";
  return async (signal) => {
    const change = { name, type, value: value ?? undefined, replaces } as const;
    const found = await findWrite({ changes: [change], is_step: false, comment, since }, signal);
    return found ? [found.index] : [];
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
