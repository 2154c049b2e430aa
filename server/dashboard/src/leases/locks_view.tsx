// The Locks view: locks, and apart from them the settings that expire, leases and tied values.
import { useEffect, useLayoutEffect, useMemo, useState } from "preact/hooks";
import { visibleName } from "../base/bytes";
import { count, counted } from "../base/format";
import { useStore } from "../base/store";
import { connection, own_writes } from "../connection/connection";
import { targetOptions, nameWord } from "../connection/curl";
import { mayRead, mayWrite } from "../connection/rights";
import { useGrants } from "../connection/session";
import { Countdown, TimeLeft } from "../parts/countdown";
import { FeedNote, PlaceBar, ReadablePrefixes, SearchScope } from "../parts/feed_view";
import { HoldNote, useHold, type Hold } from "../parts/hold";
import { Menu } from "../parts/menu";
import { NameCell } from "../parts/name_cell";
import { useCurrentRow } from "../parts/tree";
import { VirtualList, type Column } from "../parts/virtual_list";
import { filterBy, openValue, type Place } from "../base/place";
import { MarkBar, MarkBox, useMarks, type Marks } from "../parts/marks";
import { Ago, LockPanel, QueueBadge } from "./lock_panel";
import { etcdLeaseId, holderText, timeMeaning, type LockRow } from "./lock_rows";
import { LocksModel, type LocksState, type Selection } from "./locks_model";
import { useDeadline } from "../connection/renewals";
import { SecretText } from "../parts/secret_text";
import { LockBadge } from "../parts/value_marks";
import "./leases.css";

const columns: Column[] = [
  { cell: "cell-mark", heading: "Selected" },
  { cell: "cell-name", heading: "Name" },
  { cell: "cell-value", heading: "Holder or value" },
  { cell: "cell-ties", heading: "Ties" },
  { cell: "cell-since", heading: "Since" },
  { cell: "cell-expire", heading: "Expires in" },
];

const any_kind = "expiring,leases,tied";
const locks_kind = { only: "", label: "Locks", selection: { only: any_kind, lock: true, awaited: true } };

/** `only` is the choice in the page's address. */
const kinds: { only: string; label: string; selection: Selection }[] = [
  locks_kind,
  { only: "settings", label: "Settings", selection: { only: "expiring,tied", lock: false } },
  { only: "leases", label: "Leases", selection: { only: "leases" } },
  { only: "tied", label: "Tied", selection: { only: "tied" } },
  { only: "all", label: "All", selection: { only: any_kind, awaited: true } },
];

function LeaseCountdown({ lease }: { lease: string }) {
  const deadline = useDeadline(mayRead(useGrants(), lease) ? lease : undefined, undefined, undefined);
  return deadline.expire ? <TimeLeft {...deadline} /> : <>with lease</>;
}

function tiesText({ tied, lease }: LockRow): string {
  if (lease === undefined) return tied ? `${count(tied)} tied` : "";
  const etcd_id = etcdLeaseId(lease);
  return etcd_id === null ? `to ${visibleName(lease)}` : `to etcd lease ${etcd_id}`;
}

function Cells({ row, model, marked, onMark }: { row: LockRow; model: LocksModel; marked: boolean; onMark(extend: boolean): void }) {
  const { name, index, expire, lease, time, by, is_gone } = row;
  const meaning = timeMeaning(row);
  const ahead = model.aheadOf(row);
  const waiters = useStore(model.waiters).get(name);
  return (
    <>
      <span class="cell-mark" role="gridcell">
        <MarkBox name={name} marked={marked} onMark={onMark} />
      </span>
      <NameCell name={name} sign={row.lock ? "lock" : "file"} />
      <span class={is_gone ? "cell-value gone" : "cell-value"} role="gridcell">
        {row.lock && !is_gone && model.selection.lock === undefined && <LockBadge />}
        {ahead !== null && <QueueBadge ahead={ahead} />}
        {waiters !== undefined && <span class="badge">{count(waiters)} waiting</span>}
        {is_gone ? (row.lock ? "no longer held" : "no longer in this list") : <SecretText name={row.name} text={holderText(row)} masked={row.masked} />}
      </span>
      <span class="cell-ties" role="gridcell" title={tiesText(row)}>
        {tiesText(row)}
      </span>
      <span class="cell-since" role="gridcell">
        {time && meaning !== "created" && `${meaning} `}
        {time && <Ago time={time} />}
        {by && ` by ${by}`}
      </span>
      <span class="cell-expire" role="gridcell">
        {expire && <Countdown expire={expire} name={name} index={index} />}
        {!expire && !is_gone && (lease ? <LeaseCountdown lease={lease} /> : "never")}
      </span>
    </>
  );
}

const feed_statuses = {
  loading: "connecting",
  read: "live",
  failed: "broken",
  forbidden: "forbidden",
} as const;

function ListNote({ state: { status, rows, next } }: { state: LocksState }) {
  return (
    <FeedNote state={{ status: feed_statuses[status], version: 0 }} pace="Auto-refresh">
      {status !== "loading" && `${count(rows.length)}${next === null ? "" : "+"} ${rows.length === 1 ? "value" : "values"}`}
    </FeedNote>
  );
}

function NoLocks({ place, state: { status, next, failure } }: { place: Place; state: LocksState }) {
  if (status === "forbidden") return <ReadablePrefixes place={place} />;
  if (next !== null) return <p class="empty">{failure || (place.search ? "Searching…" : "Loading…")}</p>;
  if (place.search || place.only) return <p class="empty">No values match.</p>;
  return (
    <div class="empty">
      <h2>No locks{place.prefix && " here"}.</h2>
      <p>Other values with a TTL or a lease are under Settings. A lock appears here while a program holds it. For example:</p>
      <pre>cairn lock {nameWord(`${place.prefix}locks/example`)}{targetOptions(connection.get().base)} -- sleep 60</pre>
    </div>
  );
}

interface ListProps {
  place: Place;
  model: LocksModel;
  hold: Hold;
  marks: Marks;
  /** A click marks a value: fingers have no other keys. */
  marking: boolean;
}

function LockList({ place, model, hold, marks, marking }: ListProps) {
  const [selected, setSelected] = useCurrentRow(place.name, null);
  const nameAt = (position: number) => model.at(position)?.name ?? "";
  return (
    <VirtualList
      label="Locks and leases"
      kind="locks"
      columns={columns}
      count={model.state.get().rows.length}
      selected={selected === null ? 0 : model.find(selected.name)}
      marks={{ ...marks, byClick: () => marking }}
      onSelect={(position) => {
        setSelected({ name: nameAt(position), index: 1 });
        if (place.name) openValue(nameAt(position));
      }}
      onOpen={(position) => openValue(nameAt(position))}
      hold={hold}
      onSight={(first, room) => model.see(first, room)}
      onEnd={() => model.readOn()}
      rowKey={nameAt}
      nameText={(position) => visibleName(nameAt(position))}
      opened={place.name}
      row={(position) => {
        const row = model.at(position);
        const mark = (extend: boolean) => marks.toggle(position, extend);
        return row && <Cells row={row} model={model} marked={marks.names.has(row.name)} onMark={mark} />;
      }}
    />
  );
}

export function LocksView({ place }: { place: Place }) {
  const { prefix, search, name } = place;
  const { only, selection } = kinds.find((kind) => kind.only === place.only) ?? locks_kind;
  const model = useMemo(() => new LocksModel(prefix, search, selection), [prefix, search, only]);
  useEffect(() => model.start(), [model]);
  const state = useStore(model.state);
  const grants = useGrants();
  const marks = useMarks(model);
  const [marking, setMarking] = useState(false);
  const hold = useHold(model);
  useLayoutEffect(() => model.hold(hold.is_held), [model, hold.is_held]);
  useEffect(() => own_writes.subscribe(() => model.hurry()), [model]);
  const actions = [{ label: marking ? "Stop selecting" : "Select values", onSelect: () => setMarking(!marking) }];
  return (
    <section aria-label="Locks" class={marking || marks.names.size > 0 ? "marking" : ""}>
      <PlaceBar place={place} note={<ListNote state={state} />} is_empty={state.rows.length === 0 && state.next === null}>
        <span class="choice" role="group" aria-label="Show">
          {kinds.map((kind) => (
            <button key={kind.only} type="button" aria-pressed={kind.only === only} onClick={() => filterBy({ only: kind.only })}>
              {kind.label}
            </button>
          ))}
        </span>
        <Menu label="Actions for this list" items={actions} />
      </PlaceBar>
      <SearchScope place={place} />
      <HoldNote waiting={state.waiting > 0 ? counted(state.waiting, "new value") : ""} />
      <div class="split">
        {state.rows.length === 0 || state.status === "forbidden" ? (
          <NoLocks place={place} state={state} />
        ) : (
          <LockList key={`${prefix}?${search}?${only}`} {...{ place, model, hold, marks, marking }} />
        )}
        {name && <LockPanel key={name} place={place} name={name} />}
      </div>
      <MarkBar marks={marks} may_delete={[...marks.names].every((marked) => mayWrite(grants, marked))} />
    </section>
  );
}
