// The values of a folder, or what a search finds, live; the one that is open stands beside them.
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { setRequest, streamPath, withQuery } from "cairn-client/requests";
import { visibleName } from "../base/bytes";
import { useCleanup } from "../base/cleanup";
import { ChangedCell } from "../parts/changed_cell";
import { connection } from "../connection/connection";
import { copyAndTell } from "../parts/copy";
import { Countdown } from "../parts/countdown";
import { curlLine, curlStreamLine } from "../connection/curl";
import { useFeed } from "../connection/feed";
import { FeedNote, PlaceBar, ReadablePrefixes, SearchScope } from "../parts/feed_view";
import { FolderFacts, FolderSize, useFolderActions, useValueActions } from "../folders/folder_parts";
import { count, counted } from "../base/format";
import { HoldNote, useHold, type Hold } from "../parts/hold";
import { MarkBar, MarkBox, useMarks, type Marks } from "../parts/marks";
import { Menu } from "../parts/menu";
import { pressInTree, TreeName, treeShape, useCurrentRow } from "../parts/tree";
import { goTo, openValue, place as current_place, type Place } from "../base/place";
import { mayWrite, mayWriteBelow } from "../connection/rights";
import { useGrants } from "../connection/session";
import { Sign } from "../parts/sign";
import { useStore } from "../base/store";
import { ValuePanel } from "../editor/value_panel";
import { RowList, type Row } from "../base/value_rows";
import { findInTree, treeCountText } from "../base/value_tree";
import { valuesOf, type ValuesModel } from "./values_model";
import { VirtualList, type Column } from "../parts/virtual_list";
import { isSecret } from "../base/secrets";
import { SecretText } from "../parts/secret_text";
import { LockBadge } from "../parts/value_marks";
import { FlagControl } from "./flag_controls";
import type { SeenFlag } from "../editor/flag_write";
import { PercentageDialog } from "../editor/roll_out";
import { focusValue } from "../editor/value_focus";

const columns: Column[] = [
  { cell: "cell-mark", heading: "Selected" },
  { cell: "cell-name", heading: "Name" },
  { cell: "cell-value", heading: "Value" },
  { cell: "cell-expire", heading: "Expires in" },
  { cell: "cell-changed", heading: "Changed" },
];

interface CellsProps {
  row: Row;
  /** The folder at the top of the tree; null: the row is a match of a search. */
  prefix: string | null;
  is_selected: boolean;
  may_change: boolean;
  /** Both callbacks must only set a state, because Cells keeps the ones that it got first. */
  onSelect(row: Row): void;
  onPercentage(seen: SeenFlag): void;
}

function RowValue({ row, is_selected, may_change, onPercentage }: CellsProps) {
  const { name, index, flag, text, masked, open } = row;
  if (index === 0) {
    // A folder that is shown whole needs no count.
    return (
      <>
        {open?.note && <span class="folder-size">{open.note} </span>}
        {!open?.is_whole && <FolderSize prefix={name} />}
      </>
    );
  }
  const seen = flag && { name, index, flag };
  if (seen) return <FlagControl seen={seen} disabled={!may_change} is_tab_stop={is_selected} onPercentage={onPercentage} />;
  return row.is_binary ? <>{text}</> : <SecretText name={name} text={text} masked={masked} is_tab_stop={is_selected} />;
}

function Cells(props: CellsProps) {
  const { row, prefix, is_selected, may_change, onSelect } = props;
  // The same elements as before aren't looked at again.
  return useMemo(
    () => (
      <>
        <TreeName row={row} prefix={prefix} onToggled={() => onSelect(row)} />
        <span class={`cell-value ${row.is_gone ? "gone" : row.is_binary ? "bytes" : ""}`} role="gridcell">
          {row.lock && !row.is_gone && <LockBadge />}
          {row.is_gone ? "no longer in this list" : <RowValue {...props} />}
        </span>
        <span class="cell-expire" role="gridcell">
          {row.is_gone ? null : row.expire ? (
            <Countdown expire={row.expire} name={row.name} index={row.index} />
          ) : (
            row.lease && <span title={`Tied to ${visibleName(row.lease)}`}>with lease</span>
          )}
        </span>
        <ChangedCell index={row.is_gone ? 0 : row.index} at_ms={row.at_ms} by={row.by} />
      </>
    ),
    [row, prefix, is_selected, may_change],
  );
}

function NoValues({ place, model }: { place: Place; model: ValuesModel }) {
  const { base } = useStore(connection);
  const may_write = mayWriteBelow(useGrants(), place.prefix);
  const problem = model.top.failure || model.feed.state.get().problem;
  if (!model.is_empty) return <p class="empty">{problem || (place.search ? "Searching…" : "Loading…")}</p>;
  if (place.search) return <p class="empty">No values match your search.</p>;
  return (
    <div class="empty">
      <h2>No values yet.</h2>
      {may_write && (
        <>
          <p>Create the first one here or with curl. It appears at once.</p>
          <pre>{curlLine(base, setRequest(`${place.prefix}greeting`, "hello"))}</pre>
          <button type="button" class="primary" onClick={() => openValue("")}>
            Create value
          </button>
        </>
      )}
    </div>
  );
}

/** Empty for a folder that isn't read completely: its facts say how large it is. */
function countText({ is_complete, search }: ValuesModel, rows: RowList): string {
  if (!search) return is_complete ? treeCountText(rows.all, true) : "";
  return `${count(rows.count)}${is_complete ? "" : "+"} ${rows.count === 1 ? "match" : "matches"}`;
}

/** The rows to draw. While the list holds still, none comes or goes in sight. */
function useRows(model: ValuesModel, version: number, is_held: boolean) {
  const drawn = useMemo(() => ({ rows: new RowList(), first: 0, room: 0, layout: 0 }), [model]);
  const { rows, waiting, current, layout } = useMemo(() => {
    const { layout } = model;
    const still = is_held && layout === drawn.layout ? drawn.rows.slice(drawn.first, drawn.first + drawn.room + 1) : [];
    const current = model.rows();
    return { ...current.heldAt(still, drawn.first === 0), current, layout };
  }, [model, version, is_held]);
  const onSight = (first: number, room: number) => {
    Object.assign(drawn, { rows, first, room, layout });
    model.look(rows.at(first - 1)?.name ?? "", rows.slice(first, first + room + 1), room);
  };
  return { rows, waiting, current, onSight };
}

const follow_after_ms = 120;

/** Folders are entered, values opened. While one is open, the keys that select another open that, unless it is a secret. */
function useOpening(place: Place, rows: RowList) {
  const [selected, setSelected] = useCurrentRow(place.name, null);
  const [takes_focus, setTakesFocus] = useState(false);
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined);
  /** The next list goes on with the keys. */
  const entered = useRef(false);
  useCleanup(() => clearTimeout(timer.current));
  const enter = (prefix: string, from: string | null) => {
    setSelected(from === null ? null : { name: from, index: from.endsWith("/") ? 0 : 1 });
    entered.current = true;
    goTo({ prefix, search: "" });
  };
  const open = (position: number, by_key: boolean) => {
    clearTimeout(timer.current);
    const row = rows.at(position);
    if (!row) return;
    if (row.index === 0) return enter(row.name, null);
    setTakesFocus(by_key);
    if (row.name !== place.name || place.version !== null) openValue(row.name);
    else if (by_key) focusValue(row.name);
    return undefined;
  };
  const select = (position: number) => {
    const row = rows.at(position);
    setSelected(row ?? null);
    clearTimeout(timer.current);
    timer.current = setTimeout(() => {
      const { name } = current_place.get();
      if (row?.index && name && name !== row.name && !row.masked && !isSecret(row.name, row.text)) openValue(row.name);
    }, follow_after_ms);
  };
  const { prefix, search } = place;
  // The first, until one was chosen in this folder. A link to a folder further up selects the way back.
  const is_below = selected !== null && selected.name.startsWith(prefix) && (selected.index !== 0 || selected.name !== prefix);
  // After a value from elsewhere was opened, no row of this folder is the current one, also when it is closed again.
  const opened_in = useRef<string | null>(null);
  opened_in.current = place.name || opened_in.current === prefix ? prefix : null;
  const selected_at = !is_below ? (opened_in.current === null ? 0 : -1) : search ? rows.find(selected.name) : findInTree(rows, prefix, selected);
  const onKey = (key: string, moveTo: (position: number) => void) => {
    const position = search ? undefined : pressInTree(key, rows, prefix, selected_at);
    if (position !== undefined) moveTo(position);
    else if ((key !== "ArrowLeft" && key !== "Backspace") || !prefix) return false;
    else enter(prefix.slice(0, prefix.slice(0, -1).lastIndexOf("/") + 1), prefix);
    return true;
  };
  return { open, select, setSelected, onKey, entered, takes_focus, selected_at };
}

interface ListProps {
  place: Place;
  rows: RowList;
  hold: Hold;
  onSight(first: number, room: number): void;
  marks: Marks;
  /** A click marks a value: fingers have no other keys. */
  marking: boolean;
  opening: ReturnType<typeof useOpening>;
  onPercentage(seen: SeenFlag): void;
}

function ValueList({ place, rows, hold, onSight, marks, marking, opening, onPercentage }: ListProps) {
  const grants = useGrants();
  const is_selecting = marking || marks.names.size > 0;
  // The indexes of a replaced cluster mean nothing any more.
  const { replaced } = useStore(connection);
  useEffect(() => {
    if (opening.entered.current) document.querySelector<HTMLElement>(".virtual")?.focus();
    opening.entered.current = false;
  }, []);
  const prefix = place.search ? null : place.prefix;
  const exact_at = [place.prefix + place.search, place.search].map((name) => rows.find(name)).find((position) => position >= 0) ?? -1;
  return (
    <VirtualList
      {...treeShape(rows, prefix)}
      label="Values"
      kind="values"
      columns={columns}
      selected={opening.selected_at}
      best={Math.max(0, place.search ? exact_at : opening.selected_at)}
      opened={place.name}
      marks={{ ...marks, byClick: (position) => marking && rows.at(position)?.index !== 0 }}
      onSelect={opening.select}
      onOpen={opening.open}
      onKey={opening.onKey}
      hold={hold}
      onSight={onSight}
      row={(position) => {
        const row = rows.at(position);
        if (!row) return null;
        const is_selected = position === opening.selected_at;
        const may_change = !is_selecting && !replaced && mayWrite(grants, row.name);
        return (
          <>
            <span class="cell-mark" role="gridcell">
              {row.index !== 0 && <MarkBox name={row.name} marked={marks.names.has(row.name)} onMark={(extend) => marks.toggle(position, extend)} />}
            </span>
            <Cells {...{ row, prefix, is_selected, may_change, onPercentage }} onSelect={opening.setSelected} />
          </>
        );
      }}
    />
  );
}

export function ValuesView({ place }: { place: Place }) {
  const { prefix, search } = place;
  const model = valuesOf(prefix, search);
  const state = useFeed(model.feed);
  const hold = useHold(model);
  const { rows, waiting, current, onSight } = useRows(model, state.version, hold.is_held);
  const { base, cluster } = useStore(connection);
  const grants = useGrants();
  const marks = useMarks(rows);
  const [marking, setMarking] = useState(false);
  const [percentage, setPercentage] = useState<SeenFlag | null>(null);
  const opening = useOpening(place, rows);
  const folder = useFolderActions(prefix);
  const list_path = withQuery("/v1/values", { prefix, search: search || undefined });
  const actions = [
    { label: marking ? "Stop selecting" : "Select values", onSelect: () => setMarking(!marking) },
    {
      label: "Copy list as curl",
      onSelect: () => void copyAndTell(curlLine(base, { method: "GET", path: list_path })),
    },
    {
      label: "Copy watch as curl",
      onSelect: () => void copyAndTell(curlStreamLine(base, streamPath("watch", prefix, true))),
    },
    { label: "View earlier state", onSelect: () => goTo({ at: String(cluster?.applied_index ?? 0), search: "", name: null, version: null }) },
    ...folder.items,
  ];
  return (
    <section aria-label="Values" class={marking || marks.names.size > 0 ? "marking" : ""}>
      <PlaceBar
        place={place}
        is_empty={model.is_empty}
        note={
          <FeedNote state={state} pace={model.is_busy ? "Busy, updated at intervals" : undefined}>
            {countText(model, current)}
          </FeedNote>
        }
      >
        {/* An empty list has a button of its own. */}
        {mayWriteBelow(grants, prefix) && (rows.count > 0 || search) && (
          <button type="button" class="primary" aria-label="Create value" onClick={() => openValue("")}>
            <Sign name="plus" /> <span>Create value</span>
          </button>
        )}
        <Menu label="Actions for this list" items={actions} />
      </PlaceBar>
      <SearchScope place={place} />
      <HoldNote waiting={waiting > 0 ? `${counted(waiting, "change")} to show` : ""} />
      <div class="split">
        {state.status === "forbidden" ? (
          <ReadablePrefixes place={place} />
        ) : rows.count === 0 ? (
          <NoValues place={place} model={model} />
        ) : (
          <ValueList key={`${prefix}?${search}`} {...{ place, rows, hold, onSight, marks, marking, opening }} onPercentage={setPercentage} />
        )}
        <ValuePanel place={place} takes_focus={opening.takes_focus} useActions={useValueActions} />
      </div>
      <p class="list-foot">
        <FolderFacts prefix={prefix} />
      </p>
      {folder.dialog}
      {percentage && <PercentageDialog seen={percentage} onClose={() => setPercentage(null)} />}
      <MarkBar marks={marks} may_delete={[...marks.names].every((name) => mayWrite(grants, name))} />
    </section>
  );
}
