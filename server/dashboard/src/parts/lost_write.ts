// Looks in the history for a write that got no response. Sending it again would apply a write that the user has given up.
import type { PastChange } from "cairn-client/changes";
import type { PlannedChange } from "cairn-client/plans";
import { isSameValue } from "../base/bytes";
import { readOwnAuthor } from "../connection/author";
import { cairn } from "../connection/connection";
import { commonFolder } from "../base/name_lists";

interface IntendedChange extends PlannedChange {
  /** The index that its condition names. Missing: any index up to `since`. */
  replaces?: number;
}

/** What a request is to write. */
export interface Intent {
  changes: readonly IntendedChange[];
  /** It is a step, which makes only some of these changes. */
  is_step: boolean;
  comment: string | undefined;
  /** An index before the write. */
  since: number;
  /** It also replaces versions that are newer than `since`. */
  is_forced?: boolean;
}

/** Returns the write that has made these changes, and no others. It can be an equal write of a client with the same name. */
export async function findWrite({ changes, is_step, comment, since, is_forced }: Intent, signal: AbortSignal) {
  const planned = new Map(changes.map((change) => [change.name, change]));
  const isPlanned = (change: PastChange) => {
    const wanted = planned.get(change.name);
    const has_content = wanted?.value === undefined || isSameValue(change.value, wanted.value);
    const replaced = change.previous?.index ?? 0;
    const is_same_version = replaced === wanted?.replaces && !change.expiryChanged;
    const meets_condition = wanted?.replaces === undefined ? is_forced || replaced <= since : is_same_version;
    return wanted?.type === change.type && has_content && meets_condition && (change.comment ?? "") === (comment ?? "");
  };
  // A move also writes a target that is equal, and a deleted lease ends its tied values.
  const targets = new Set(changes.flatMap(({ target, movedTo }) => target ?? movedTo ?? []));
  const isSideEffect = ({ name, type, expired, lease, previous }: PastChange) =>
    expired || targets.has(name) || (type === "deleted" && planned.has(lease ?? previous?.lease ?? ""));
  const names = [...planned.keys()];
  // A token may have the right to one name without its folder.
  const prefix = names.length === 1 ? names[0] : commonFolder(names);
  const by = await readOwnAuthor(signal);
  let index: number | undefined;
  // The oldest one counts: any earlier change of its names would have made the write fail.
  for await (const change of cairn.changes({ prefix, since, by, signal })) {
    if (!change.expired && isPlanned(change)) index = change.index;
  }
  if (index === undefined) return undefined;
  const found = new Set<string>();
  for await (const change of cairn.changes({ since: index - 1, until: index, signal })) {
    if (isPlanned(change)) found.add(change.name);
    else if (!isSideEffect(change)) return undefined;
  }
  if (!is_step && found.size < planned.size) return undefined;
  return { index, changes: changes.filter(({ name }) => found.has(name)) };
}
