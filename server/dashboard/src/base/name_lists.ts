// What several names have in common, and how a message lists them. Pure.
import { visibleName } from "./bytes";
import { count } from "./format";

export function namesText([first = "", ...others]: readonly string[]): string {
  return `${visibleName(first)}${others.length > 0 ? ` and ${count(others.length)} more` : ""}`;
}

/** Returns the longest folder that has all these names. A name that ends with a slash is in the folder above. */
export function commonFolder(names: readonly string[]): string {
  const above = (name: string) => name.slice(0, name.slice(0, -1).lastIndexOf("/") + 1);
  let folder = above(names[0] ?? "");
  for (const name of names) while (folder !== "" && (name === folder || !name.startsWith(folder))) folder = above(folder);
  return folder;
}
