// A table of any length of which only the rows in sight are drawn, below its headings. Keyboard: arrows, page keys, Home,
// End, Enter; where rows can be marked, Space.
import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { useStore } from "../base/store";
import type { Hold } from "./hold";
import { keepFocus } from "./list_focus";
import { DrawnNames } from "./name_cell";
import { dropSearchKeys, search_keys } from "./search_keys";
import { parents_px, TreeParents, type Parents } from "./tree_parents";

export interface Column {
  /** The class of its heading and of its cells. */
  cell: string;
  heading: string;
}

interface Props {
  label: string;
  /** Its class, which says how wide the columns are. */
  kind: string;
  columns: readonly Column[];
  count: number;
  /** -1: none, or one that isn't in the list. */
  selected: number;
  onSelect(position: number): void;
  onOpen(position: number, by_key: boolean): void;
  /** Rows for one action on all of them. `extend`: from the row that was last toggled or passed to `startAt`. */
  marks?: {
    has(position: number): boolean;
    toggle(position: number, extend: boolean): void;
    startAt(position: number): void;
    /** Whether a click marks that row instead of opening it. */
    byClick(position: number): boolean;
  };
  /** The row to which Down and Enter in the search field lead. Default: 0; -1: the results aren't there yet. */
  best?: number;
  /** The last rows are in sight. */
  onEnd?(): void;
  /** Called after each drawing with the first row in sight, and how many rows fit. */
  onSight?(first: number, rows: number): void;
  /** For a list whose rows come and go. */
  hold?: Hold;
  /** More keys. True: it was one of them. `select` also scrolls to the row. */
  onKey?(key: string, select: (position: number) => void): boolean;
  /** Makes the list a tree. `level` counts from 1; `is_open` is undefined for a row that can't open. */
  branch?(position: number): { level: number; indent: number; is_open?: boolean };
  /** Of a tree: its folder, and the open folders around a row. */
  ancestry?: { root: string; of(position: number): Parents };
  /** Its cells, with role="gridcell". */
  row(position: number): ComponentChildren;
  rowKey(position: number): string;
  /** The text of its NameCell. */
  nameText(position: number): string;
  /** The value that is open beside the list. When that changes, the selected row comes into sight. */
  opened?: string | null;
  /** In characters. The column of names grows with the longest one that was drawn. */
  nameLength?(position: number): number;
}

const margin_rows = 8;
const head_px = 28;
// A pointer that moves further while it is pressed selects text or drags.
const moved_px = 6;

/** The position of that row now, looked for from where it was; -1 when it is gone. Pure. */
export function findNear(count: number, from: number, is: (position: number) => boolean): number {
  for (let distance = 0; distance <= Math.max(from, count - from); distance += 1) {
    if (from + distance < count && is(from + distance)) return from + distance;
    if (from - distance >= 0 && from - distance < count && is(from - distance)) return from - distance;
  }
  return -1;
}

/** What of the list is in sight. */
interface Sight {
  top: number;
  height: number;
  /** Of one row: the style sheet's --row. */
  row_px: number;
}

/** Rows that come and go above what somebody reads move it out of sight: scrolled by as much, it stays. */
function useSteady(
  box: { current: Element | null },
  props: Props,
  { top, row_px }: Sight,
  moved: (top: number) => void,
): void {
  const { count, rowKey } = props;
  const held = useRef({ position: 0, key: "" });
  useLayoutEffect(() => {
    const element = box.current;
    if (!element || count === 0) return;
    const { position, key } = held.current;
    if (top > 0 && key) {
      const now = findNear(count, position, (candidate) => rowKey(candidate) === key);
      if (now >= 0 && now !== position) {
        element.scrollTop = top + (now - position) * row_px;
        held.current = { position: now, key };
        moved(element.scrollTop);
        return;
      }
    }
    const first = Math.min(count - 1, Math.floor(top / row_px));
    held.current = { position: first, key: rowKey(first) };
  });
}

function useSight(box: { current: HTMLElement | null }): [Sight, (change: Partial<Sight>) => void] {
  const [sight, setSight] = useState<Sight>({ top: 0, height: 600, row_px: 28 });
  const update = (change: Partial<Sight>) => setSight((before) => ({ ...before, ...change }));
  useLayoutEffect(() => {
    const element = box.current;
    if (!element) return undefined;
    const measure = () => {
      const row_px = parseFloat(getComputedStyle(element).getPropertyValue("--row"));
      update({ top: element.scrollTop, height: element.clientHeight, row_px });
    };
    measure();
    const observer = new ResizeObserver(measure);
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  return [sight, update];
}

/** Where a key leads from there; undefined: nowhere. */
function target(key: string, selected: number, last_selected: number, page: number, count: number): number | undefined {
  const moves: Record<string, number> = {
    ArrowDown: selected < 0 ? last_selected : last_selected + 1,
    ArrowUp: last_selected - 1,
    PageDown: last_selected + page,
    PageUp: last_selected - page,
    Home: 0,
    End: count - 1,
  };
  const position = moves[key];
  return position === undefined ? undefined : Math.max(0, Math.min(count - 1, position));
}

/** Whether that has a use of its own in a row. */
function isControl(target: EventTarget | null): boolean {
  return (target as Element).closest("button, a, input") !== null;
}

/** Rows can move during a click. It opens or marks the row that was pressed. */
function usePointer({ count, marks, rowKey, opened, onSelect, onOpen }: Props) {
  const pressed = useRef<{ position: number; key: string; x: number; y: number } | null>(null);
  const open = (position: number) => {
    marks?.startAt(position);
    onSelect(position);
    onOpen(position, false);
  };
  // The keys go on from a marked row. Beside an open value, selecting the row would also open it.
  const followMark = (position: number) => !opened && onSelect(position);
  return {
    onDown({ button, target, clientX: x, clientY: y }: PointerEvent, position: number) {
      pressed.current = button !== 0 || isControl(target) ? null : { position, key: rowKey(position), x, y };
    },
    // A double click can begin in a dialog and end here. Pointer events don't count clicks.
    onMouseDown({ detail }: MouseEvent) {
      if (detail > 1) pressed.current = null;
    },
    onUp({ clientX, clientY, ctrlKey, metaKey, shiftKey }: PointerEvent) {
      if (!pressed.current) return;
      const { position, key, x, y } = pressed.current;
      const now = findNear(count, position, (candidate) => rowKey(candidate) === key);
      if (now < 0 || Math.hypot(clientX - x, clientY - y) > moved_px) return;
      if (marks && (marks.byClick(now) || ctrlKey || metaKey || shiftKey)) {
        marks.toggle(now, shiftKey);
        followMark(now);
      } else open(now);
    },
    onClick({ detail, target }: MouseEvent, position: number) {
      if ((target as Element).matches(".cell-mark input")) followMark(position);
      // Assistive technology clicks without a pointer.
      if (detail === 0 && !isControl(target)) open(position);
    },
  };
}

function scrollTo(props: Props, element: Element | null, row_px: number, position: number): void {
  if (!element) return;
  const above = position * row_px - (props.ancestry ? parents_px : 0);
  const below = (position + 1) * row_px - element.clientHeight + head_px;
  element.scrollTop = Math.min(above, Math.max(below, element.scrollTop));
}

/** Scrolls to the row of a value that something else has opened, as soon as the list has that row. */
function useRevealing(props: Props, box: { current: Element | null }, { row_px }: Sight): void {
  const { opened, selected } = props;
  const revealed = useRef<Props["opened"]>(null);
  useEffect(() => {
    if (opened === revealed.current || (opened && selected < 0)) return;
    revealed.current = opened;
    const element = box.current;
    const top_px = selected * row_px - (element?.scrollTop ?? 0);
    // A row that was clicked stays under the pointer.
    if (opened && element && (top_px <= -row_px || top_px >= element.clientHeight - head_px)) scrollTo(props, element, row_px, selected);
  });
}

/** The first row that the line of parents leaves readable. 0: there is no such line, because no row at the top has parents. */
function firstUncovered({ ancestry, count }: Props, { top, row_px }: Sight): number {
  if (!ancestry || top <= 0) return 0;
  const uncovered = Math.min(count - 1, Math.ceil((top + parents_px - row_px / 4) / row_px));
  for (let position = Math.floor(top / row_px); position <= uncovered; position += 1) {
    if (ancestry.of(position).length > 0) return uncovered;
  }
  return 0;
}

function useKeys(props: Props, select: (position: number) => void, { height, row_px }: Sight, last_selected: number) {
  const { count, selected, marks } = props;
  return (event: KeyboardEvent) => {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const page = Math.max(1, Math.floor((height - head_px) / row_px) - 1);
    const moved_to = target(event.key, selected, last_selected, page, count);
    if (event.target !== event.currentTarget) {
      // A control in a row keeps its keys, except those that move to another row.
      if (moved_to === undefined) return;
      (event.currentTarget as HTMLElement).focus();
    }
    const is_there = selected >= 0 && selected < count;
    if (moved_to !== undefined) {
      if (event.shiftKey && marks) {
        marks.startAt(is_there ? selected : moved_to);
        marks.toggle(moved_to, true);
      }
      select(moved_to);
    } else if (event.key === "Enter" && is_there) props.onOpen(selected, true);
    else if (!props.onKey?.(event.key, select)) {
      if (event.key !== " " || !is_there || !marks) return;
      marks.toggle(selected, false);
    }
    event.preventDefault();
  };
}

/** Carries out the keys that were pressed in the search field. The first Down only enters the list. */
function useSearchKeys(props: Props, box: { current: HTMLElement | null }, select: (position: number) => void): void {
  const keys = useStore(search_keys);
  const { count, selected, best = 0 } = props;
  useLayoutEffect(() => {
    if (!keys || best < 0 || count === 0) return;
    dropSearchKeys();
    const position = Math.min(count - 1, best + Math.max(0, keys.downs - 1));
    box.current?.focus();
    if (position !== selected) select(position);
    if (keys.has_enter) props.onOpen(position, true);
  });
}

/** A view replaces its list with a note when the last row goes. */
function useFocusHandover(box: { current: HTMLElement | null }): void {
  useLayoutEffect(() => {
    const element = box.current;
    return () => void (element?.contains(document.activeElement) && setTimeout(keepFocus));
  }, []);
}

function rowPlace({ branch }: Props, position: number, row_px: number) {
  const { level, indent, is_open } = branch?.(position) ?? {};
  return { "aria-level": level, "aria-expanded": is_open, style: { top: `${position * row_px}px`, height: `${row_px}px`, "--indent": indent } };
}

function Headings({ columns }: Pick<Props, "columns">) {
  return (
    <div class="virtual-head" role="row" aria-rowindex={1} style={{ height: `${head_px}px` }}>
      {columns.map(({ cell, heading }) => (
        <span key={cell} class={cell} role="columnheader">
          {heading}
        </span>
      ))}
    </div>
  );
}

/** The positions that are drawn, their names, and the length of the longest name so far. */
function useDrawn({ nameText, nameLength }: Props, first: number, last: number) {
  const drawn = Array.from({ length: Math.max(0, last - first) }, (_, i) => first + i);
  const longest = useRef(0);
  longest.current = Math.max(longest.current, ...drawn.map((position) => nameLength?.(position) ?? 0));
  const texts = drawn.map(nameText);
  return { drawn, names: useMemo(() => texts, [texts.join("\n")]), longest: longest.current };
}

export function VirtualList(props: Props) {
  const { count, selected, marks, hold, ancestry } = props;
  const box = useRef<HTMLDivElement>(null);
  // A list goes away with its last row, and the focus must not go with it.
  useLayoutEffect(() => {
    const list = box.current;
    return () => {
      if (list?.contains(document.activeElement)) document.getElementById("main")?.focus();
    };
  }, []);
  const [sight, updateSight] = useSight(box);
  const { top, height, row_px } = sight;
  useSteady(box, props, sight, (moved_to) => updateSight({ top: moved_to }));
  // Where it was when it went: the keys go on from there.
  const last_selected = useRef(0);
  if (selected >= 0) last_selected.current = selected;

  const first = Math.max(0, Math.floor(top / row_px) - margin_rows);
  const last = Math.min(count, Math.ceil((top + height) / row_px) + margin_rows);
  useEffect(() => {
    if (last >= count) props.onEnd?.();
  }, [last, count]);
  useLayoutEffect(() => props.onSight?.(Math.floor(top / row_px), Math.ceil(height / row_px)));

  const { drawn, names, longest } = useDrawn(props, first, last);

  const pointer = usePointer(props);
  const select = (position: number) => {
    marks?.startAt(position);
    props.onSelect(position);
    scrollTo(props, box.current, row_px, position);
  };
  useRevealing(props, box, sight);
  useSearchKeys(props, box, select);
  useFocusHandover(box);
  const onKeyDown = useKeys(props, select, sight, last_selected.current);
  const uncovered = firstUncovered(props, sight);
  const is_in_sight = selected >= first && selected < last;
  const row_id = (position: number) => `${props.kind}-${position}`;
  return (
    <div
      class={`virtual ${props.kind}`}
      style={{ "--name-length": longest }}
      ref={box}
      role={props.branch ? "treegrid" : "grid"}
      tabIndex={0}
      aria-label={props.label}
      aria-rowcount={count + 1}
      aria-multiselectable={marks !== undefined}
      aria-activedescendant={is_in_sight ? row_id(selected) : undefined}
      onScroll={({ currentTarget: { scrollTop, clientHeight } }) => updateSight({ top: scrollTop, height: clientHeight })}
      onKeyDown={onKeyDown}
      onMouseDown={pointer.onMouseDown}
      onPointerUp={pointer.onUp}
      {...hold?.list}
    >
      {ancestry && uncovered > 0 && <TreeParents root={ancestry.root} parents={ancestry.of(uncovered)} onSelect={select} />}
      <Headings columns={props.columns} />
      <div class="virtual-all" role="rowgroup" style={{ height: `${count * row_px}px` }} {...hold?.rows}>
        {drawn.map((position) => (
          <div
            key={props.rowKey(position)}
            id={row_id(position)}
            class={`virtual-row ${position === selected ? "at" : ""} ${position < uncovered ? "covered" : ""}`}
            role="row"
            aria-selected={marks ? marks.has(position) : position === selected}
            aria-rowindex={position + 2}
            {...rowPlace(props, position, row_px)}
            onPointerDown={(event) => pointer.onDown(event, position)}
            onClick={(event) => pointer.onClick(event, position)}
          >
            <DrawnNames.Provider value={names}>{props.row(position)}</DrawnNames.Provider>
          </div>
        ))}
      </div>
    </div>
  );
}
