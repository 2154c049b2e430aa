// When a value ends and what ends with it, as spans for the line of facts in its panel.
import type { Value } from "cairn-client/values";
import { visibleName } from "../base/bytes";
import { counted } from "../base/format";
import { mayRead } from "../connection/rights";
import { useGrants } from "../connection/session";
import { Countdown, TimeLeft } from "../parts/countdown";
import { formatPlace } from "../base/place";
import { readDetails, usePolled } from "../connection/lease_reads";
import { useDeadline } from "../connection/renewals";

const interval_ms = 5000;

function lockAddress(name: string): string {
  return formatPlace({ view: "locks", only: "all", name });
}

/** A link if the token can read the lease. */
export function LeaseName({ lease, href }: { lease: string; href: string }) {
  const is_readable = mayRead(useGrants(), lease);
  const deadline = useDeadline(is_readable ? lease : undefined, undefined, undefined);
  if (!is_readable) return <>{visibleName(lease)}</>;
  return (
    <>
      <a href={href}>{visibleName(lease)}</a>
      {deadline.expire && (
        <>
          , which ends in <TimeLeft {...deadline} />
        </>
      )}
    </>
  );
}

export function LeaseFacts({ value: { name, index, expire, lease } }: { value: Value }) {
  const is_counted = mayRead(useGrants(), name) && lease === undefined;
  // A lease can't have a lease itself. If the reading fails, the count is left out: deleting has its own check.
  const { result } = usePolled(`${is_counted} ${name}`, interval_ms, async (signal) =>
    is_counted ? readDetails(name, { keys_only: "true" }, signal) : { found: undefined, bytes: 0 },
  );
  const tied = result?.found?.tied;
  return (
    <>
      {expire && (
        <span>
          expires in <Countdown expire={expire} name={name} index={index} />
        </span>
      )}
      {lease && (
        <span class="lease">
          lease <LeaseName lease={lease} href={lockAddress(lease)} />
        </span>
      )}
      {tied && <a href={lockAddress(name)}>{counted(tied, "tied value")}</a>}
    </>
  );
}
