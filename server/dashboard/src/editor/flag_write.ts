// Changes a flag with compare-and-set, and keeps its TTL and lease.
import { hasStatus } from "cairn-client/error";
import { visibleName } from "../base/bytes";
import { withSetting, type Flag } from "../base/flag_text";
import { problemText } from "../connection/api";
import { cairn } from "../connection/connection";
import { mayBeApplied, withLeader } from "../connection/leader";
import { tellFailure } from "../parts/toast";
import { writeWithUndo } from "./own_write";

/** The version of a flag that the user saw. */
export interface SeenFlag {
  name: string;
  index: number;
  flag: Flag;
}

/** Returns the new index. */
async function replaceText(name: string, index: number, text: string, comment?: string): Promise<number> {
  try {
    return (await cairn.set(name, text, { index, keepExpiry: true, comment })).index;
  } catch (error) {
    if (mayBeApplied(error) || !hasStatus(error, 412)) throw error;
    throw new Error("The value was changed or deleted meanwhile. Nothing was overwritten. Check it in the list.", { cause: error });
  }
}

/** Shows a message if `write` fails. Returns whether it succeeded. */
export async function reportingFailure(name: string, write: () => Promise<void>): Promise<boolean> {
  try {
    await withLeader(write);
    return true;
  } catch (error) {
    tellFailure(`${visibleName(name)}: ${problemText(error)}`);
    return false;
  }
}

/** Shows a message, with Undo. Throws an error for problemText(). */
export async function setFlag({ name, index, flag }: SeenFlag, setting: Flag["setting"], comment?: string): Promise<void> {
  const { text, word } = withSetting(flag, setting);
  const write = { name, value: text, replaces: index, comment };
  await writeWithUndo(write, `${visibleName(name)} is now ${word}.`, () => replaceText(name, index, text, comment));
}
