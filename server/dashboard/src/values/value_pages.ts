// Reads one page of a list of values.
import { withQuery } from "cairn-client/requests";
import { decodeValue, type Expiry, type JsonBytes } from "cairn-client/values";
import { cairn, connection } from "../connection/connection";
import { response_bytes } from "../connection/feed";
import { searchPage, type SearchQuery } from "../base/search_page";
import { containsWords, folderRow, nodeSearch, rowOf, type Row } from "../base/value_rows";

interface ListResponse {
  values: (JsonBytes & Expiry & { name: string; index: number; lock?: boolean; time?: string; by?: string })[];
  folders?: string[];
  next?: string;
}

export interface PageQuery {
  prefix: string;
  search: string;
  /** The values at any depth, in place of one level. */
  is_whole: boolean;
  after: string;
  limit: number;
}

export interface Page {
  rows: Row[];
  /** The next page begins after this name; null: there is none. */
  next: string | null;
  /** Read without a quorum: what the node has itself, which may be old. */
  is_local: boolean;
  /** About what it took on the wire. */
  bytes: number;
}

// Then what the node has itself is better than nothing.
const patience = "3s";

async function list({ prefix, search, is_whole, after, limit }: PageQuery, signal: AbortSignal, consistency?: "local") {
  let bytes = 0;
  const ask = async (words: SearchQuery) => {
    const details = words.keys_only ? undefined : "true";
    const query = { prefix, delimiter: is_whole ? undefined : "/", after: after || undefined, limit, ...words, consistency, details };
    const page = (await cairn.request({ method: "GET", path: withQuery("/v1/values", query) }, { signal, timeout: patience })) as ListResponse;
    bytes += response_bytes + JSON.stringify(page).length;
    return page;
  };
  const listed = await searchPage(search, ask);
  return { ...listed, bytes };
}

export async function readPage(query: PageQuery, signal: AbortSignal): Promise<Page> {
  const agreed = connection.get().cluster?.ready ? await list(query, signal).catch(() => null) : null;
  const listed = agreed ?? (await list(query, signal, "local"));
  const { search } = query;
  const is_exact = nodeSearch(search) === search;
  const rows = (listed.folders ?? []).map(folderRow);
  for (const item of listed.values) {
    const value = decodeValue(item) ?? "";
    if (!is_exact && !containsWords(search, item.name, value)) continue;
    rows.push(rowOf({ ...item, value }, { at_ms: item.time ? Date.parse(item.time) : undefined, by: item.by }));
  }
  return { rows, next: listed.next ?? null, is_local: !agreed, bytes: listed.bytes };
}
