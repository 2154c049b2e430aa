// What has happened to the values of a folder, live and newest first. An event opens its write, which can be undone.
import { useMemo, useRef, useState } from "preact/hooks";
import { changesRequest } from "cairn-client/changes";
import { streamPath } from "cairn-client/requests";
import { visibleName } from "../base/bytes";
import { connection } from "../connection/connection";
import { copyAndTell } from "../parts/copy";
import { curlLine, curlStreamLine } from "../connection/curl";
import { ChangePanel } from "./change_panel";
import { EventFilters, isFiltered, searchedPrefix } from "./event_filters";
import { EventRow, nameOfLine } from "./event_row";
import { timelineOf, type EventsModel } from "./events_model";
import { useFeed } from "../connection/feed";
import { FeedNote, PlaceBar, ReadablePrefixes } from "../parts/feed_view";
import { count, counted } from "../base/format";
import { HoldNote, useHold, type Hold } from "../parts/hold";
import { Menu } from "../parts/menu";
import { timeText } from "../base/moments";
import { formatPlace, openValue, type Place } from "../base/place";
import { useStore } from "../base/store";
import { eventCount, linesOf, type Entry, type Line } from "../past/timeline";
import { ValuePanel } from "../editor/value_panel";
import { useValueActions } from "../folders/folder_parts";
import { VirtualList, type Column } from "../parts/virtual_list";

const columns: Column[] = [
  { cell: "cell-time", heading: "Time" },
  { cell: "kind", heading: "Event" },
  { cell: "cell-name", heading: "Name" },
  { cell: "cell-value", heading: "Value" },
  { cell: "cell-changed", heading: "Changed" },
];

/** Such as "3 new events"; with "at least" if some weren't read. */
function newText(entries: readonly Entry[]): string {
  const is_all = entries.every(({ type }) => type === "write");
  return `${is_all ? "" : "at least "}${counted(eventCount(entries), "new event")}`;
}

/** Such as "200+ events · 1 gap". */
function countText(entries: readonly Entry[]): string {
  const events = eventCount(entries);
  const gaps = entries.filter(({ type }) => type === "gap").length;
  const text = entries.some(({ type }) => type === "unread") ? `${count(events)}+ events` : counted(events, "event");
  return gaps > 0 ? `${text} · ${counted(gaps, "gap")}` : text;
}

function beginningText({ oldest }: EventsModel): string {
  if (!oldest) return "";
  if (oldest.index === 0) return "The history reaches back to the start of the cluster.";
  return `The history begins ${oldest.time ? `on ${timeText(oldest.time)}, ` : ""}after index ${oldest.index}. Earlier changes are no longer kept.`;
}

/** What the list shows, and what is newer: it waits while the list is paused or holds still. */
function useLines(model: EventsModel, hidden: string, is_held: boolean) {
  const { version } = useStore(model.feed.state);
  const paused_at = useStore(model.paused_at);
  const [opened, setOpened] = useState<ReadonlySet<number>>(new Set());
  const toggle = (index: number) => {
    const next = new Set(opened);
    if (!next.delete(index)) next.add(index);
    setOpened(next);
  };
  /** The newest index that was drawn. */
  const drawn = useRef(0);
  const shown = useMemo(() => {
    drawn.current = paused_at ?? (is_held ? drawn.current : (model.entries.at(-1)?.index ?? 0));
    const entries = model.entries.filter(({ index }) => index <= drawn.current);
    const lines = linesOf(entries, hidden.split(","), opened);
    return { lines, newer: model.entries.slice(entries.length), newest: drawn.current };
  }, [model, version, paused_at, is_held, hidden, opened]);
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
    else if (line?.type === "group") openValue(line.events[0]?.name ?? "", line.write.index);
    else if (line?.hole.type === "unread") void model.open(line.hole);
  };
  // As in a tree: Right opens a group, and Left closes it, also from one of its events.
  const onKey = (key: string) => {
    const line = lines[selected_at];
    if (!line || line.type === "hole" || (key !== "ArrowRight" && key !== "ArrowLeft")) return false;
    const group = lines.find((each) => each.type === "group" && each.write === line.write);
    if (group?.type === "group" && group.is_open !== (key === "ArrowRight")) {
      setSelected(group.key);
      onToggle(group.write.index);
    }
    return true;
  };
  const nameText = (position: number) => visibleName(nameOfLine(lines[position] as Line));
  const onSight = (first: number, rows: number) => {
    const last = first + rows >= lines.length ? lines.at(-1) : undefined;
    model.look(last?.type === "hole" && last.hole.type === "unread" ? last.hole : null);
  };
  return (
    <VirtualList
      label="Events, newest first"
      kind="events"
      columns={columns}
      count={lines.length}
      selected={selected_at}
      best={lines[0]?.type === "hole" && lines[0].hole.type === "unread" && lines[0].hole.is_reading ? -1 : 0}
      hold={hold}
      onSelect={(position) => setSelected(lines[position]?.key ?? null)}
      onOpen={(position) => open(lines[position])}
      onKey={onKey}
      onSight={onSight}
      rowKey={(position) => lines[position]?.key ?? ""}
      nameText={nameText}
      nameLength={(position) => nameText(position).length}
      row={(position) => {
        const line = lines[position];
        return line && <EventRow line={line} onToggle={() => line.type === "group" && onToggle(line.write.index)} />;
      }}
    />
  );
}

function NoEvents({ model, place }: { model: EventsModel; place: Place }) {
  const { base } = useStore(connection);
  const problem = model.feed.state.get().problem || model.failure;
  if (!model.has_begun || problem) return <p class="empty">{problem || "Loading…"}</p>;
  if (isFiltered(place)) {
    return (
      <div class="empty">
        <p>No events match the filters.</p>
        {place.search && place.prefix && <p>The search covers names that start with <code>{visibleName(model.prefix)}</code>.</p>}
      </div>
    );
  }
  return (
    <div class="empty">
      <h2>{model.oldest?.index ? "No events in the history." : "No events yet."}</h2>
      <p>Every change of a value appears here. To follow them in a shell:</p>
      <pre>{curlStreamLine(base, streamPath("events", place.prefix, true))}</pre>
    </div>
  );
}

function CurlMenu({ prefix, place: { search, since, until, by } }: { prefix: string; place: Place }) {
  const { base } = useStore(connection);
  const request = changesRequest({ prefix, since: since || undefined, until: until || undefined, by: by || undefined }, {});
  const items = [
    { label: `Copy search as curl${search && ", without its words"}`, onSelect: () => void copyAndTell(curlLine(base, request)) },
    { label: "Copy stream as curl", onSelect: () => void copyAndTell(curlStreamLine(base, streamPath("events", prefix, true))) },
  ];
  return <Menu label="Actions for this list" items={items} />;
}

/** The page searches for words step by step, but a node finds the start of a name in its whole history. */
function Unsearched({ place }: { place: Place }) {
  const prefix = searchedPrefix(place);
  return (
    <p class="note">
      Only a part of the history has been searched. Continue in the list, or{" "}
      <a href={formatPlace({ ...place, prefix, search: "" })}>search all of it for names that start with {visibleName(prefix)}</a>.
    </p>
  );
}

export function EventsView({ place }: { place: Place }) {
  const { prefix, search, name, version, since, until, by } = place;
  const model = timelineOf(prefix, place);
  const state = useFeed(model.feed);
  const hold = useHold(model);
  const { lines, newer, newest, toggle, is_paused } = useLines(model, place.hidden, hold.is_held);
  // `lines` can be a moment older than the model.
  const is_empty = model.has_begun && lines.length === 0 && linesOf(model.entries, place.hidden.split(","), new Set()).length === 0;
  const note = state.problem ? (
    <p class="note" role="status">
      <span class="dot broken" aria-hidden="true" /> The search has failed
    </p>
  ) : (
    <FeedNote state={state} pace={until ? "Not live" : undefined}>
      {countText(model.entries)}
      {is_paused ? ` · paused, ${newText(newer)}` : ""}
    </FeedNote>
  );
  return (
    <section aria-label="Events">
      <PlaceBar place={place} note={note} is_empty={is_empty}>
        <button type="button" aria-pressed={is_paused} disabled={until !== ""} onClick={() => model.paused_at.set(is_paused ? null : newest)}>
          {is_paused ? "Resume" : "Pause"}
        </button>
        <CurlMenu prefix={prefix} place={place} />
      </PlaceBar>
      <EventFilters place={place} authors={model.authors} />
      {search && model.entries.some((entry) => entry.type === "unread") && <Unsearched place={place} />}
      <HoldNote waiting={!is_paused && newer.length > 0 ? newText(newer) : ""} />
      <div class="split">
        {state.status === "forbidden" ? (
          <ReadablePrefixes place={place} />
        ) : lines.length === 0 ? (
          <NoEvents model={model} place={place} />
        ) : (
          <EventList key={JSON.stringify([prefix, search, since, until, by])} model={model} lines={lines} hold={hold} onToggle={toggle} />
        )}
        {name !== null && version !== null ? <ChangePanel index={version} name={name} /> : <ValuePanel place={place} takes_focus={false} useActions={useValueActions} />}
      </div>
      <p class="list-foot history-note">{(lines.length > 0 && (state.problem || model.failure)) || beginningText(model)}</p>
    </section>
  );
}
