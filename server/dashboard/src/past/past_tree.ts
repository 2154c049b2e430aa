// Reads a folder as it was, and the folders that are open in it.
import { useEffect, useMemo, useState } from "preact/hooks";
import { decodeValue } from "cairn-client/values";
import { useStore } from "../base/store";
import { folderRow, RowList, rowOf, type Row } from "../base/value_rows";
import { isSmall, loading_note, treeRows, whole_values_max, type Listing } from "../base/value_tree";
import { problemText } from "../connection/api";
import { readPage } from "../connection/lease_reads";
import { countSoon } from "../folders/usage";
import { folder_choices } from "../parts/tree";
import { useRead } from "../parts/use_read";

const page_rows = 500;

interface PastListing extends Listing {
  /** The index that the moment stands for. */
  index: number;
  /** Set if the moment is in doubt. */
  other_index?: number;
  next?: string;
}

async function readRows(prefix: string, at: string | number, after: string | undefined, is_whole: boolean, signal: AbortSignal) {
  const shape = is_whole ? { limit: whole_values_max } : { delimiter: "/", limit: page_rows };
  const page = await readPage({ prefix, at, after, details: "true", ...shape }, signal);
  const rows = (page.folders ?? []).map(folderRow);
  for (const item of page.values) {
    rows.push(rowOf({ ...item, value: decodeValue(item) ?? "" }, { at_ms: item.time ? Date.parse(item.time) : undefined, by: item.by }));
  }
  rows.sort((one, other) => (one.order < other.order ? -1 : 1));
  return { rows, is_whole, note: "", index: page.index ?? 0, other_index: page.other_index, next: page.next };
}

/** `before` with at least one more row, if there is one. */
async function readMore(prefix: string, at: string, before: PastListing | undefined, signal: AbortSignal): Promise<PastListing> {
  let page = await readRows(prefix, before?.index ?? at, before?.next, false, signal);
  const { index, other_index } = before ?? page;
  while (page.next !== undefined && page.rows.length === 0) page = await readRows(prefix, index, page.next, false, signal);
  // Nodes count only the present, so a folder that is small now may have been large then.
  if (!before && page.next === undefined && page.rows.some((row) => row.index === 0) && isSmall(await countSoon(prefix))) {
    const whole = await readRows(prefix, index, undefined, true, signal);
    if (whole.next === undefined) return { ...whole, index, other_index };
  }
  return { ...page, index, other_index, rows: [...(before?.rows ?? []), ...page.rows] };
}

/** The folders that were opened in place, by prefix. A folder that failed is read again when it is closed and opened. */
function useInnerListings() {
  const [listings, setListings] = useState<ReadonlyMap<string, PastListing>>(new Map());
  const { reading, closed } = useMemo(() => ({ reading: new Set<string>(), closed: new AbortController() }), []);
  useEffect(() => {
    const forgetFailures = () => setListings((all) => new Map([...all].filter(([folder, { note }]) => !note || folder_choices.get().get(folder))));
    const unsubscribe = folder_choices.subscribe(forgetFailures);
    return () => {
      unsubscribe();
      closed.abort();
    };
  }, []);
  const read = async (folder: string, index: number) => {
    const before = listings.get(folder);
    if (reading.has(folder) || (before && (before.next === undefined || before.note))) return;
    reading.add(folder);
    const failed = (error: unknown) => ({ rows: [], is_whole: false, index, ...before, note: problemText(error) });
    const listing = await readMore(folder, String(index), before, closed.signal).catch(failed);
    setListings((all) => new Map(all).set(folder, listing));
    reading.delete(folder);
  };
  return { listings, read };
}

/** The pages that were read so far. `onSight` reads on where the rows in sight need it. */
export function usePastTree(prefix: string, at: string) {
  const [before, setBefore] = useState<PastListing>();
  const read = useRead(before, (signal) => readMore(prefix, at, before, signal));
  const top = read.result ?? before;
  const inner = useInnerListings();
  const choices = useStore(folder_choices);
  const rows = useMemo(
    () => new RowList(treeRows(prefix, (folder) => (folder === prefix ? top : inner.listings.get(folder)), choices)),
    [top, inner.listings, choices],
  );
  const onEnd = () => {
    if (read.result?.next !== undefined) setBefore(read.result);
  };
  const onSight = (first: number, room: number) => {
    const drawn = rows.slice(first, first + 2 * room);
    const isDrawn = (last: Row | undefined) => drawn.some(({ name }) => name === last?.name);
    const unread = drawn.filter(({ open }) => open?.note === loading_note).map(({ name }) => name);
    const unfinished = [...inner.listings].filter(([, listing]) => isDrawn(listing.rows.at(-1))).map(([folder]) => folder);
    for (const folder of [...unread, ...unfinished]) void inner.read(folder, top?.index ?? 0);
  };
  const is_complete = top?.next === undefined && [...inner.listings].every(([folder, { next }]) => next === undefined || !choices.get(folder));
  return { read, listing: top, rows, is_complete, onEnd, onSight };
}
