// The versions of a value, also those from before it was moved to its name.
import type { History, Version } from "cairn-client/client";
import { hasStatus, isMissing } from "cairn-client/error";

export interface NamedVersion extends Version {
  name: string;
  kind: "created" | "updated" | "deleted" | "expired" | "moved";
  /** The next older version of the same name. */
  before?: NamedVersion;
  /** The write that replaced or deleted it; missing: it is the newest of its name. */
  end?: Pick<Version, "index" | "expired">;
}

export interface ValueVersions {
  /** Newest first, and one for each index. */
  versions: NamedVersion[];
  /** There were older ones, which are not in the list. */
  truncated: boolean;
}

/** Each move costs a request. */
const moves_max = 8;

function kindOf(version: Version, before: Version | undefined, truncated: boolean): NamedVersion["kind"] {
  if (version.movedFrom !== undefined || version.movedTo !== undefined) return "moved";
  if (version.value === null) return version.expired ? "expired" : "deleted";
  return (before ? before.value === null : !truncated) ? "created" : "updated";
}

export function namedVersions(name: string, { versions, truncated }: History): NamedVersion[] {
  const named: NamedVersion[] = [];
  for (const version of [...versions].reverse()) {
    const before = named[0];
    if (before) before.end = { index: version.index, expired: version.expired };
    named.unshift({ ...version, name, before, kind: kindOf(version, before, truncated) });
  }
  return named;
}

/** Adds the versions that earlier names had before their move. `readEarlier` gets such a name, and the move's index. */
export async function withEarlierNames(
  own: ValueVersions,
  readEarlier: (name: string, index: number) => Promise<History>,
): Promise<ValueVersions> {
  const by_index = new Map(own.versions.map((version) => [version.index, version]));
  const isArrival = ({ movedFrom }: Version) => movedFrom !== undefined;
  const arrivals = own.versions.filter(isArrival);
  let { truncated } = own;
  for (let moves = 0; moves < moves_max && arrivals.length > 0; moves += 1) {
    const { movedFrom: name = "", index } = arrivals.shift() as NamedVersion;
    const history = await readEarlier(name, index).catch((error: unknown) => {
      if (isMissing(error) || hasStatus(error, 403)) return { versions: [], truncated: true };
      throw error;
    });
    truncated ||= history.truncated;
    // A value that was moved back has these indexes already.
    const earlier = namedVersions(name, history).filter((version) => version.index < index && !by_index.has(version.index));
    for (const version of earlier) by_index.set(version.index, version);
    arrivals.push(...earlier.filter(isArrival));
  }
  return { versions: [...by_index.values()].sort((a, b) => b.index - a.index), truncated: truncated || arrivals.length > 0 };
}
