// Names what others have written while a dialog was open. No plan touches those values.
import { problemText } from "../connection/api";
import { cairn } from "../connection/connection";
import { namesText } from "../base/name_lists";

/** The write has succeeded, and its message waits no longer than this. */
export const check_timeout = "3s";

/** Returns a sentence with a space before it, or nothing. */
export async function leftBehindText(verb: "created" | "written", find: () => Promise<readonly string[]>): Promise<string> {
  try {
    const names = await find();
    if (names.length === 0) return "";
    const [was, stays] = names.length > 1 ? ["were", "stay"] : ["was", "stays"];
    return ` ${namesText(names)} ${was} ${verb} meanwhile, and ${stays}.`;
  } catch (error) {
    return ` The check for newer values failed: ${problemText(error)}`;
  }
}

/** The same for the names of a folder, except those that the dialog has shown. */
export function createdText(prefix: string, shown: ReadonlySet<string> = new Set()): Promise<string> {
  return leftBehindText("created", async () => {
    const names: string[] = [];
    for await (const name of cairn.names(prefix, { timeout: check_timeout })) if (!shown.has(name)) names.push(name);
    return names;
  });
}
