// What happens to the values of a folder, live and newest first. An event opens its version of the value.
import { useEffect, useMemo, useState } from "preact/hooks";
import { streamPath } from "cairn-client/requests";
import { connection } from "../connection/connection";
import { copyAndTell } from "../parts/copy";
import { curlStreamLine } from "../connection/curl";
import { kinds, timelineOf, type EventsModel, type Kind, type TimelineEntry } from "./events_model";
import { FeedNote, PlaceBar, ReadablePrefixes } from "../parts/feed_view";
import { counted, moment } from "../base/format";
import { Menu } from "../parts/menu";
import { NameCell } from "../parts/name_cell";
import { filterBy, openValue, type Place } from "../shell/place";
import { useStore } from "../base/store";
import { ValuePanel } from "../editor/value_panel";
import { containsWords } from "../values/value_rows";
import { VirtualList, type Column } from "../parts/virtual_list";

const columns: Column[] = [
  { cell: "cell-time", heading: "Time" },
  { cell: "kind", heading: "Event" },
  { cell: "cell-name", heading: "Name" },
  { cell: "cell-value", heading: "Value" },
  { cell: "cell-index", heading: "Index" },
];

function Row({ entry, model }: { entry: TimelineEntry; model: EventsModel }) {
  const { at_ms, kind, name, index, text } = entry;
  useEffect(() => {
    if (at_ms === null) void model.readTimes(name);
  }, []);
  return useMemo(
    () => (
      <>
        <span class="cell-time" role="gridcell">
          {moment(at_ms ?? NaN, Date.now())}
        </span>
        <span class={`kind ${kind}`} role="gridcell">
          {kind}
        </span>
        <NameCell name={name} />
        <span class="cell-value" role="gridcell">
          {text}
        </span>
        <span class="cell-index" role="gridcell">
          {index || ""}
        </span>
      </>
    ),
    [entry],
  );
}

function KindFilter({ hidden }: { hidden: readonly string[] }) {
  const toggle = (kind: Kind) => {
    const next = kinds.filter((other) => hidden.includes(other) !== (other === kind));
    filterBy({ hidden: next.join() });
  };
  return (
    <span class="checks" role="group" aria-label="Event types">
      {kinds.map((kind) => (
        <label key={kind} class="check">
          <input type="checkbox" checked={!hidden.includes(kind)} onChange={() => toggle(kind)} /> {kind}
        </label>
      ))}
    </span>
  );
}

/** Newest first, without what the filters take away. */
function useEntries(model: EventsModel, { search, hidden }: Place): TimelineEntry[] {
  const { version } = useStore(model.feed.state);
  const held = useStore(model.held);
  return useMemo(
    () =>
      (held ? held.entries : model.entries)
        .filter(({ kind, name, text }) => {
          if (kind === "gap") return true;
          return !hidden.split(",").includes(kind) && (!search || containsWords(search, name, text));
        })
        .reverse(),
    [model, held, held ? 0 : version, search, hidden],
  );
}

function EventList({ model, entries }: { model: EventsModel; entries: TimelineEntry[] }) {
  const [selected, setSelected] = useState<number | null>(null);
  const selected_at = useMemo(() => entries.findIndex(({ key }) => key === selected), [entries, selected]);
  return (
    <VirtualList
      label="Events, newest first"
      kind="events"
      columns={columns}
      count={entries.length}
      selected={selected_at}
      onSelect={(position) => setSelected(entries[position]?.key ?? null)}
      onOpen={(position) => {
        const entry = entries[position];
        if (entry?.name) openValue(entry.name, entry.index);
      }}
      rowKey={(position) => String(entries[position]?.key)}
      row={(position) => {
        const entry = entries[position];
        return entry && <Row entry={entry} model={model} />;
      }}
    />
  );
}

function NoEvents({ model, place }: { model: EventsModel; place: Place }) {
  const { base } = useStore(connection);
  if (model.entries.length > 0) return <p class="empty">No events match the filters.</p>;
  if (model.feed.state.get().status !== "live") return <p class="empty">Loading…</p>;
  return (
    <div class="empty">
      <h2>No events yet.</h2>
      <p>Every change of a value appears here. To follow them in a shell:</p>
      <pre>{curlStreamLine(base, streamPath("events", place.prefix, true))}</pre>
    </div>
  );
}

export function EventsView({ place }: { place: Place }) {
  const { prefix } = place;
  const model = timelineOf(prefix);
  const state = useStore(model.feed.state);
  const held = useStore(model.held);
  const { base } = useStore(connection);
  const entries = useEntries(model, place);
  const copy = () => void copyAndTell(curlStreamLine(base, streamPath("events", prefix, true)));
  return (
    <section aria-label="Events">
      <PlaceBar
        place={place}
        note={
          <FeedNote state={state}>
            {counted(model.total, "event")}
            {held ? ` · paused, ${counted(model.total - held.total, "new event")}` : ""}
            {model.gaps > 0 ? ` · ${counted(model.gaps, "gap")}` : ""}
          </FeedNote>
        }
      >
        <KindFilter hidden={place.hidden.split(",")} />
        <button type="button" aria-pressed={held !== null} onClick={() => (held ? model.goOn() : model.pause())}>
          {held ? "Resume" : "Pause"}
        </button>
        <Menu label="Actions for this list" items={[{ label: "Copy stream as curl", onSelect: copy }]} />
      </PlaceBar>
      <div class="split">
        {state.status === "forbidden" ? (
          <ReadablePrefixes place={place} />
        ) : entries.length === 0 ? (
          <NoEvents model={model} place={place} />
        ) : (
          <EventList key={prefix} model={model} entries={entries} />
        )}
        <ValuePanel place={place} takes_focus={false} />
      </div>
    </section>
  );
}
