// How full the store is, and which folders fill it.
import { useEffect, useState } from "preact/hooks";
import type { Usage } from "cairn-client/client";
import { withQuery } from "cairn-client/requests";
import { sizeText, visibleName } from "../base/bytes";
import { clock, count, counted } from "../base/format";
import { problemText, type Cluster } from "../connection/api";
import { cairn, connection } from "../connection/connection";
import { readablePrefixes } from "../connection/rights";
import { useGrants } from "../connection/session";
import { mayRefresh, spend } from "../folders/allowance";
import { percentText, storeUsage } from "../folders/limits";
import { Meter } from "../folders/meter";
import { canCount, countHere, isOutdated, stampNow, type Stamp } from "../folders/usage";
import { formatPlace } from "../base/place";
import { largestFolders, type Counter, type FolderUsage } from "./largest_folders";

const pages_max = 3;
const pause_min_ms = 3000;
// A list of this size counts as one request.
const request_characters = 500;

interface Survey {
  stamp: Stamp;
  /** Of the store, at that time. */
  total: Usage;
  fillers: FolderUsage[];
  /** A folder had too many entries to look at all. */
  is_partial: boolean;
  /** Why there are no fillers; empty: it has worked. */
  problem: string;
}

async function survey(readable: string[], total: Usage, signal: AbortSignal): Promise<Survey> {
  const found: Survey = { stamp: stampNow(), total, fillers: [], is_partial: false, problem: "" };
  const counter: Counter = {
    usageOf(prefix) {
      spend(1);
      return countHere(prefix, signal);
    },
    async foldersIn(prefix) {
      const folders: string[] = [];
      let after: string | undefined;
      for (let pages = 0; pages === 0 || (after !== undefined && pages < pages_max); pages += 1) {
        const path = withQuery("/v1/values", { prefix, delimiter: "/", keys_only: "true", limit: 1000, consistency: "local", after });
        const page = (await cairn.request({ method: "GET", path }, { signal })) as { folders?: string[]; next?: string };
        spend(1 + JSON.stringify(page).length / request_characters);
        folders.push(...(page.folders ?? []));
        after = page.next;
      }
      found.is_partial ||= after !== undefined;
      return folders;
    },
  };
  try {
    if (total.values > 0) found.fillers = await largestFolders(counter, readable, total.bytes);
  } catch (error) {
    return { ...found, stamp: { ...found.stamp, totals: "" }, problem: problemText(error) };
  }
  return found;
}

function useSurvey(): Survey | null {
  const readable = readablePrefixes(useGrants());
  const [found, setFound] = useState<Survey | null>(null);
  useEffect(() => {
    const abort = new AbortController();
    let last: Stamp | null = null;
    let is_busy = false;
    const look = async () => {
      const now = stampNow();
      const total = storeUsage(connection.get().cluster);
      const is_due = !last || (Math.abs(now.at_ms - last.at_ms) >= pause_min_ms && isOutdated(last, now) && mayRefresh());
      if (is_busy || !is_due || !total || !canCount() || connection.get().cluster?.suspended) return;
      is_busy = true;
      const next = await survey(readable, total, abort.signal);
      is_busy = false;
      last = next.stamp;
      if (!abort.signal.aborted) setFound(next);
    };
    setFound(null);
    void look();
    const unsubscribe = connection.subscribe(() => void look());
    return () => {
      unsubscribe();
      abort.abort();
    };
  }, [JSON.stringify(readable)]);
  return found;
}

interface RowProps {
  /** Null: the values that are in no other row. */
  prefix: string | null;
  usage: Usage;
  total: Usage;
  is_inner?: boolean;
}

function Row({ prefix, usage, total, is_inner }: RowProps) {
  const share = Math.min(1, usage.bytes / total.bytes) || 0;
  return (
    <tr class={is_inner ? "inner" : ""}>
      <th scope="row">
        {prefix === null ? (
          "Other values"
        ) : (
          <a class="mono" href={formatPlace({ view: "values", prefix })}>
            {visibleName(prefix)}
            {!prefix.endsWith("/") && "…"}
          </a>
        )}
      </th>
      <td class="share">
        <Meter share={share} />
      </td>
      <td>{percentText(share)}</td>
      <td>{count(usage.values)}</td>
      <td>{sizeText(usage.bytes)}</td>
    </tr>
  );
}

function Fillers({ found: { stamp, total, fillers, is_partial, problem } }: { found: Survey }) {
  if (problem) return <p class="note">The folders could not be counted. {problem}</p>;
  if (fillers.length === 0) return null;
  const rest = (part: "values" | "bytes") => fillers.reduce((left, { usage }) => left - usage[part], total[part]);
  return (
    <table>
      <thead>
        <tr>
          <th scope="col">
            {is_partial ? "Largest of the first folders" : "Largest folders"}
            {stamp.totals !== stampNow().totals && `, at ${clock(stamp.at_ms)}`}
          </th>
          <td class="share" />
          <th scope="col">Of all data</th>
          <th scope="col">Values</th>
          <th scope="col">Size</th>
        </tr>
      </thead>
      <tbody>
        {fillers.flatMap((filler) =>
          [filler, ...filler.inner].map((one) => <Row key={one.prefix} {...one} total={total} is_inner={one !== filler} />),
        )}
        {rest("values") > 0 && rest("bytes") > 0 && <Row prefix={null} usage={{ values: rest("values"), bytes: rest("bytes") }} total={total} />}
      </tbody>
    </table>
  );
}

export function StoragePanel({ cluster, is_old }: { cluster: Cluster; is_old: boolean }) {
  const found = useSurvey();
  const usage = storeUsage(cluster);
  if (!usage) return null;
  const { values, bytes, maxBytes } = usage;
  const size = maxBytes ? `${sizeText(bytes)} of ${sizeText(maxBytes)} (${percentText(bytes / maxBytes)})` : sizeText(bytes);
  return (
    <div class="panel storage" role="group" aria-label="Storage">
      <div class="bar">
        <h2>Storage</h2>
        <p class="note">{is_old ? "–" : `${size} · ${counted(values, "value")}`}</p>
      </div>
      {!is_old && maxBytes && <Meter share={bytes / maxBytes} of_limit={!cluster.suspended} />}
      {!is_old && !cluster.suspended && found && <Fillers found={found} />}
    </div>
  );
}
