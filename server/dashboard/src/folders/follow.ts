// Takes the page along when a name or a folder moves.
import { filterBy, openValue, place } from "../base/place";
import type { NamePair } from "../parts/last_change";
import { folderOf } from "./comparison";

/** Shows the new name in place of the old one. */
export function follow({ source, target, is_folder }: NamePair): void {
  const { view, prefix, name } = place.get();
  if (view !== "values" && is_folder) return;
  if (is_folder && prefix.startsWith(source)) filterBy({ prefix: target + prefix.slice(source.length) });
  if (name === null || !(is_folder ? name.startsWith(source) : name === source)) return;
  if (view === "values" && !is_folder && !target.startsWith(prefix)) filterBy({ prefix: folderOf(target) });
  openValue(target + name.slice(source.length));
}
