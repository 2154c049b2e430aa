// The values that the palette finds: the one with exactly that name, then matches by name, then matches by content.
import { pause } from "cairn-client/attempt";
import { hasStatus } from "cairn-client/error";
import { withQuery } from "cairn-client/requests";
import { visibleName } from "../base/bytes";
import { searchPage } from "../base/search_page";
import { containsWords, nodeSearch } from "../base/value_rows";
import { cairn, connection } from "../connection/connection";
import { mayRead, readablePrefixes, type Grants } from "../connection/rights";
import { useGrants } from "../connection/session";
import { useRead } from "../parts/use_read";

const names_max = 10;
const page_names = 50;
const page_names_max = 1000;
const typing_pause_ms = 100;

async function listNames(query: Parameters<typeof withQuery>[1], signal: AbortSignal) {
  const consistency = connection.get().cluster?.ready ? undefined : "local";
  const path = withQuery("/v1/values", { keys_only: "true", consistency, ...query });
  return (await cairn.request({ method: "GET", path }, { signal })) as { values: { name: string }[]; next?: string };
}

/** Reads pages until it has `names_max` names. */
async function findNames(grants: Grants, search: string, in_content: boolean, signal: AbortSignal): Promise<string[]> {
  // What the node can't search for is compared here, with the names.
  const is_exact = nodeSearch(search) === search;
  const query = { limit: is_exact ? page_names : page_names_max, search_values: in_content ? undefined : "false" };
  const found: string[] = [];
  for (const prefix of readablePrefixes(grants)) {
    let after: string | undefined;
    do {
      const page = await searchPage(search, (words) => listNames({ ...query, prefix, after, ...words }, signal));
      found.push(...page.values.map(({ name }) => name).filter((name) => is_exact || containsWords(search, name, "")));
      if (found.length >= names_max) return found;
      after = page.next;
    } while (after !== undefined);
  }
  return found;
}

/** A search lists names in their order, so the exact one can be many pages away. A list of that prefix begins with it. */
async function findExact(grants: Grants, name: string, signal: AbortSignal): Promise<string[]> {
  if (!mayRead(grants, name)) return [];
  try {
    const { values } = await listNames({ prefix: name, limit: 1 }, signal);
    return values[0]?.name === name ? [name] : [];
  } catch (error) {
    // The text can't be a name.
    if (hasStatus(error, 400, 413, 414, 431)) return [];
    throw error;
  }
}

async function findByName(grants: Grants, search: string, signal: AbortSignal): Promise<string[]> {
  await pause(typing_pause_ms, signal);
  signal.throwIfAborted();
  const [exact, named] = await Promise.all([findExact(grants, search, signal), findNames(grants, search, false, signal)]);
  return [...exact, ...named.filter((name) => visibleName(name) === search), ...named];
}

export interface FoundValues {
  /** Only of the current search. Further names join at the end. */
  names: string[];
  is_searching: boolean;
  error: unknown;
  again(): void;
}

export function useFoundValues(search: string): FoundValues {
  const grants = useGrants();
  const key = JSON.stringify([search, readablePrefixes(grants)]);
  const named = useRead(key, async (signal) => (search ? findByName(grants, search, signal) : []));
  const has_room = search !== "" && named.result !== undefined && new Set(named.result).size < names_max;
  const others = useRead(has_room && key, async (signal) => (has_room ? findNames(grants, search, true, signal) : []));
  const last = has_room ? others : named;
  return {
    names: [...new Set([...(named.result ?? []), ...(others.result ?? [])])].slice(0, names_max),
    is_searching: search !== "" && last.result === undefined && last.error === undefined,
    error: last.error,
    again: last.again,
  };
}
