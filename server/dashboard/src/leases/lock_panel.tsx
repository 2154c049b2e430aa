// A lock, lease or tied value beside the list: who has it, since when, and what ends with it.
import { hasStatus } from "cairn-client/error";
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { visibleName } from "../base/bytes";
import { count, counted, moment, span } from "../base/format";
import { useNow } from "../base/store";
import { problemText } from "../connection/api";
import { serverNow } from "../connection/clock";
import { mayRead, mayWrite } from "../connection/rights";
import { credentialWord, useGrants } from "../connection/session";
import { Comment } from "../parts/comment";
import { Countdown } from "../parts/countdown";
import { SidePanel } from "../parts/side_panel";
import { closeValue, formatPlace, type Place } from "../base/place";
import { readTied, restText } from "../parts/ends_with";
import { LeaseName } from "./lease_facts";
import { etcdLeaseId, etcdQueueOf, holderText, inQueueOrder, lockRowOf, timeMeaning, type LockRow } from "./lock_rows";
import { readDetails, readPage, usePolled } from "../connection/lease_reads";
import { Release } from "./release";
import { SecretText } from "../parts/secret_text";
import { readWaiters } from "./waiters";

const interval_ms = 2000;
const names_max = 50;
const contenders_max = 1000;
const time_names = { created: "Since", changed: "Last changed", queued: "Queued" };

/** How long ago, by the cluster's clock. */
export function Ago({ time }: { time: string }) {
  useNow(1000);
  return <>{span(serverNow() - Date.parse(time))} ago</>;
}

function Fact({ name, children }: { name: string; children: ComponentChildren }) {
  return (
    <>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </>
  );
}

interface PartProps {
  row: LockRow;
  /** Of another value in this view. */
  addressOf(name: string): string;
}

function Facts({ row, addressOf }: PartProps) {
  const { name, index, text, time, by, comment, expire, lease } = row;
  const etcd_id = etcdLeaseId(name);
  const { result } = usePolled(name, interval_ms, (signal) => readWaiters({ prefix: name, last: name }, signal));
  const waiters = result?.counts.get(name);
  return (
    <dl class="details">
      <Fact name="Kind">{etcd_id && text ? holderText(row) : row.lock ? "lock" : "setting"}</Fact>
      {text && !etcd_id && <Fact name={row.lock ? "Holder" : "Value"}><code><SecretText name={name} text={text} masked={row.masked} is_tab_stop /></code></Fact>}
      {etcd_id && <Fact name="Lease id"><code>{etcd_id}</code></Fact>}
      {time && (
        <Fact name={time_names[timeMeaning(row)]}>
          {moment(time, serverNow())} (<Ago time={time} />)
        </Fact>
      )}
      {by && <Fact name="Token">{by}</Fact>}
      {comment && <Fact name="Comment"><Comment text={comment} /></Fact>}
      {waiters !== undefined && <Fact name="Waiting">{count(waiters)}</Fact>}
      {expire && <Fact name="Expires in"><Countdown expire={expire} name={name} index={index} /></Fact>}
      {!expire && !lease && <Fact name="Expires">never</Fact>}
      {lease && <Fact name="Tied to"><LeaseName lease={lease} href={addressOf(lease)} /></Fact>}
      <Fact name="Index">{index}</Fact>
    </dl>
  );
}

export function QueueBadge({ ahead }: { ahead: number }) {
  return ahead === 0 ? <span class="badge good">holds</span> : <span class="badge">waits, {count(ahead)} ahead</span>;
}

function NameLink({ name, href, ahead }: { name: string; href: string; ahead?: number }) {
  return (
    <li>
      <a class="mono cut" href={href} title={visibleName(name)}>
        {visibleName(name)}
      </a>
      {ahead !== undefined && <QueueBadge ahead={ahead} />}
    </li>
  );
}

function Failure({ error }: { error: unknown }) {
  return error === undefined ? null : <p class="bad" role="status">{problemText(error)}</p>;
}

function TiedValues({ row: { name, tied = 0 }, addressOf }: PartProps) {
  const { result, error } = usePolled(`${tied} ${name}`, 5 * interval_ms, (signal) => readTied(name, names_max, signal));
  const rest = result ? restText(tied, result) : "";
  return (
    <>
      <h3>{tied === 1 ? "1 value ends with it" : `${count(tied)} values end with it`}</h3>
      <Failure error={error} />
      <ul class="names">
        {result?.values.map((value) => <NameLink key={value.name} name={value.name} href={addressOf(value.name)} />)}
        {rest && <li class="note">{rest}</li>}
      </ul>
    </>
  );
}

function Contenders({ queue, addressOf }: { queue: string } & Pick<PartProps, "addressOf">) {
  const query = { prefix: queue, keys_only: "true", details: "true", limit: contenders_max };
  const { result, error } = usePolled(queue, interval_ms, (signal) => readPage(query, signal));
  if (!result || result.next !== undefined) return <Failure error={error} />;
  const all = inQueueOrder(result.values);
  return (
    <>
      <h3>
        etcd lock or election {visibleName(queue.slice(0, -1))}: {counted(all.length, "contender")}
      </h3>
      <Failure error={error} />
      <ul class="names">
        {all.slice(0, names_max).map(({ name }, i) => (
          <NameLink key={name} name={name} href={addressOf(name)} ahead={i} />
        ))}
        {all.length > names_max && <li class="note">and {count(all.length - names_max)} more</li>}
      </ul>
    </>
  );
}

/** Reads the content only when the index is new: it can be large. */
function useLock(name: string) {
  const { result, error } = usePolled(name, interval_ms, (signal) => readDetails(name, { keys_only: "true" }, signal));
  const found = result?.found;
  const { result: content } = usePolled(`${found?.index} ${name}`, 3_600_000, async (signal) =>
    found ? readDetails(name, {}, signal) : { found, bytes: 0 },
  );
  const text = content?.found && content.found.index === found?.index ? lockRowOf(content.found).text : undefined;
  return { row: found && { ...lockRowOf(found), text }, is_read: result !== undefined, error };
}

export function LockPanel({ place, name }: { place: Place; name: string }) {
  const grants = useGrants();
  const { row, is_read, error } = useLock(name);
  const [releasing, setReleasing] = useState<LockRow | null>(null);
  const addressOf = (other: string) => formatPlace({ ...place, name: other });
  const queue = row && etcdQueueOf(row);
  const folder = name.slice(0, name.lastIndexOf("/") + 1);
  const close = (is_gone: boolean) => {
    setReleasing(null);
    if (is_gone) closeValue();
  };
  return (
    <SidePanel title={visibleName(name)} heading={visibleName(name)} onClose={closeValue}>
      <div class="panel-body lock">
        {hasStatus(error, 403) ? <p class="bad" role="status">Your {credentialWord()} can't read this value.</p> : <Failure error={error} />}
        {!row && error === undefined && (
          <p class="note" role="status">{is_read ? "It was released or deleted, or has expired." : "Loading…"}</p>
        )}
        {row && <Facts row={row} addressOf={addressOf} />}
        <div class="bar">
          {row && mayWrite(grants, name) && (
            <button type="button" class="danger" onClick={() => setReleasing(row)}>
              {row.lock ? "Release…" : "Delete…"}
            </button>
          )}
          {is_read && <a href={formatPlace({ view: "values", prefix: folder, name })}>Show value and history</a>}
        </div>
        {row?.tied && <TiedValues row={row} addressOf={addressOf} />}
        {queue && mayRead(grants, queue) && <Contenders queue={queue} addressOf={addressOf} />}
      </div>
      {releasing && <Release row={releasing} onClose={close} />}
    </SidePanel>
  );
}
