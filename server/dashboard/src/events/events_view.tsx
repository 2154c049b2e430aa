// What happens to the values of a folder, live and newest first. An event opens its version of the value.
import { useMemo, useRef, useState } from "preact/hooks";
import { streamPath } from "cairn-client/requests";
import { connection } from "../connection/connection";
import { copyAndTell } from "../parts/copy";
import { curlStreamLine } from "../connection/curl";
import { EventRow } from "./event_row";
import { timelineOf, type EventsModel } from "./events_model";
import { useFeed } from "../connection/feed";
import { FeedNote, PlaceBar, ReadablePrefixes } from "../parts/feed_view";
import { counted } from "../base/format";
import { HoldNote, useHold, type Hold } from "../parts/hold";
import { Menu } from "../parts/menu";
import { filterBy, openValue, type Place } from "../shell/place";
import { useStore } from "../base/store";
import { eventCount, kinds, linesOf, type Entry, type Kind, type Line } from "./timeline";
import { ValuePanel } from "../editor/value_panel";
import { VirtualList, type Column } from "../parts/virtual_list";

const columns: Column[] = [
  { cell: "cell-time", heading: "Time" },
  { cell: "kind", heading: "Event" },
  { cell: "cell-name", heading: "Name" },
  { cell: "cell-value", heading: "Value" },
  { cell: "cell-changed", heading: "Changed" },
];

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

/** Such as "3 new events"; with "at least" if some weren't read. */
function newText(entries: readonly Entry[]): string {
  const is_all = entries.every(({ type }) => type === "write");
  return `${is_all ? "" : "at least "}${counted(eventCount(entries), "new event")}`;
}

/** What the list shows, and what is newer: it waits while the list is paused or holds still. */
function useLines(model: EventsModel, { search, hidden }: Place, is_held: boolean) {
  const { version } = useStore(model.feed.state);
  const paused_at = useStore(model.paused_at);
  const [toggles, setToggles] = useState({ search, toggled: new Set<number>() });
  const toggled = toggles.search === search ? toggles.toggled : new Set<number>();
  const toggle = (index: number) => {
    const next = new Set(toggled);
    if (!next.delete(index)) next.add(index);
    setToggles({ search, toggled: next });
  };
  /** The newest index that was drawn. */
  const drawn = useRef(0);
  const shown = useMemo(() => {
    drawn.current = paused_at ?? (is_held ? drawn.current : (model.entries.at(-1)?.index ?? 0));
    const entries = model.entries.filter(({ index }) => index <= drawn.current);
    const lines = linesOf(entries, { search, hidden: hidden.split(","), toggled });
    return { lines, newer: model.entries.slice(entries.length), newest: drawn.current };
  }, [model, version, paused_at, is_held, search, hidden, toggles]);
  return { ...shown, toggle, is_paused: paused_at !== null };
}

interface ListProps {
  model: EventsModel;
  lines: Line[];
  hold: Hold;
  onToggle(index: number): void;
}

function EventList({ model, lines, hold, onToggle }: ListProps) {
  const [selected, setSelected] = useState<string | null>(null);
  const selected_at = useMemo(() => lines.findIndex(({ key }) => key === selected), [lines, selected]);
  const open = (line: Line | undefined) => {
    if (line?.type === "event") openValue(line.event.name, line.write.index);
    else if (line?.type === "group") onToggle(line.write.index);
    else if (line?.hole.type === "unread" && line.hole !== model.filling) void model.fill(line.hole);
  };
  // As in a tree: Right opens a group, and Left closes it, also from one of its events.
  const onKey = (key: string) => {
    const line = lines[selected_at];
    if (!line || line.type === "hole" || (key !== "ArrowRight" && key !== "ArrowLeft")) return false;
    const group = lines.find((each) => each.type === "group" && each.write === line.write);
    if (group?.type === "group" && group.is_open !== (key === "ArrowRight")) {
      setSelected(group.key);
      open(group);
    }
    return true;
  };
  return (
    <VirtualList
      label="Events, newest first"
      kind="events"
      columns={columns}
      count={lines.length}
      selected={selected_at}
      hold={hold}
      onSelect={(position) => setSelected(lines[position]?.key ?? null)}
      onOpen={(position) => open(lines[position])}
      onKey={onKey}
      rowKey={(position) => lines[position]?.key ?? ""}
      row={(position) => {
        const line = lines[position];
        return line && <EventRow line={line} model={model} onToggle={() => open(line)} />;
      }}
    />
  );
}

function NoEvents({ model, place }: { model: EventsModel; place: Place }) {
  const { base } = useStore(connection);
  const problem = model.failure || model.feed.state.get().problem;
  if (model.is_loading || problem) return <p class="empty">{problem || "Loading…"}</p>;
  if (model.entries.length > 0) return <p class="empty">No events match the filters.</p>;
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
  const state = useFeed(model.feed);
  const hold = useHold(model);
  const { base } = useStore(connection);
  const { lines, newer, newest, toggle, is_paused } = useLines(model, place, hold.is_held);
  const gaps = model.entries.filter(({ type }) => type === "gap").length;
  const is_empty = lines.every((line) => line.type === "hole" && line.hole === model.filling);
  const copy = () => void copyAndTell(curlStreamLine(base, streamPath("events", prefix, true)));
  return (
    <section aria-label="Events">
      <PlaceBar
        place={place}
        note={
          <FeedNote state={state}>
            {counted(eventCount(model.entries), "event")}
            {is_paused ? ` · paused, ${newText(newer)}` : ""}
            {gaps > 0 ? ` · ${counted(gaps, "gap")}` : ""}
          </FeedNote>
        }
      >
        <KindFilter hidden={place.hidden.split(",")} />
        <button type="button" aria-pressed={is_paused} onClick={() => model.paused_at.set(is_paused ? null : newest)}>
          {is_paused ? "Resume" : "Pause"}
        </button>
        <Menu label="Actions for this list" items={[{ label: "Copy stream as curl", onSelect: copy }]} />
      </PlaceBar>
      <HoldNote waiting={!is_paused && newer.length > 0 ? newText(newer) : ""} />
      <div class="split">
        {state.status === "forbidden" ? (
          <ReadablePrefixes place={place} />
        ) : is_empty ? (
          <NoEvents model={model} place={place} />
        ) : (
          <EventList key={prefix} model={model} lines={lines} hold={hold} onToggle={toggle} />
        )}
        <ValuePanel place={place} takes_focus={false} />
      </div>
    </section>
  );
}
