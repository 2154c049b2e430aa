// What the trees of current and of earlier values share: which folders are open, their keys, and the cell with the name.
import { useState } from "preact/hooks";
import { visibleName } from "../base/bytes";
import { Store } from "../base/store";
import type { Row, RowList } from "../base/value_rows";
import { nestingOf, type Choices, type RowName } from "../base/value_tree";
import { NameCell } from "./name_cell";
import type { Parents } from "./tree_parents";

/** Lasts as long as the page, so that Back and an earlier state show the same folders. */
export const folder_choices = new Store<Choices>(new Map());

export function setFolderOpen(name: string, is_open: boolean): void {
  folder_choices.set(new Map(folder_choices.get()).set(name, is_open));
}

// Deeper rows would leave no room for their names on a phone.
const indented_depth_max = 8;
const indent_characters = 3;

function parentsOf(rows: RowList, prefix: string, row: Row | undefined): Parents {
  let name = prefix;
  const texts = (row && nestingOf(prefix, row).parent.slice(prefix.length).match(/[^/]*\//g)) ?? [];
  return texts.map((text) => {
    name += text;
    return { text, position: rows.findRow({ name, index: 0 }) };
  });
}

/** The properties of a VirtualList that describe its rows. `prefix` null: the rows are matches of a search, and no tree. */
export function treeShape(rows: RowList, prefix: string | null) {
  const nesting = (row: Row | undefined) => (row && prefix !== null ? nestingOf(prefix, row) : { parent: "", depth: 0 });
  const nameText = (position: number) => visibleName(rows.at(position)?.name.slice(nesting(rows.at(position)).parent.length) ?? "");
  return {
    count: rows.count,
    ancestry: prefix === null ? undefined : { root: prefix, of: (position: number) => parentsOf(rows, prefix, rows.at(position)) },
    rowKey: (position: number) => `${rows.at(position)?.index === 0 ? "folder" : "value"} ${rows.at(position)?.name}`,
    nameText,
    nameLength: (position: number) => nameText(position).length + Math.min(nesting(rows.at(position)).depth, indented_depth_max) * indent_characters,
    branch(position: number) {
      const row = rows.at(position);
      const { depth } = nesting(row);
      return { level: depth + 1, indent: Math.min(depth, indented_depth_max), is_open: row?.index === 0 ? row.open !== undefined : undefined };
    },
  };
}

/** The current row of a list. A value that is opened in any way becomes the current row, and stays it when it is closed. */
export function useCurrentRow(opened: string | null, first: RowName | null) {
  const [state, setState] = useState({ opened, row: opened ? { name: opened, index: 1 } : first });
  // This can't wait for an effect, because a key may come first.
  if (opened !== state.opened) Object.assign(state, { opened, row: opened ? { name: opened, index: 1 } : state.row });
  return [state.row, (row: RowName | null) => setState((before) => ({ ...before, row }))] as const;
}

/** Returns the position to select after this key; undefined: the tree has no use for the key in this row. */
export function pressInTree(key: string, rows: RowList, prefix: string, position: number): number | undefined {
  const row = rows.at(position);
  if (!row) return undefined;
  if (row.index === 0 && (key === " " || key === (row.open ? "ArrowLeft" : "ArrowRight"))) {
    setFolderOpen(row.name, !row.open);
    return position;
  }
  if (key === "ArrowRight") return row.open && rows.at(position + 1)?.name.startsWith(row.name) ? position + 1 : position;
  const { parent, depth } = nestingOf(prefix, row);
  return key === "ArrowLeft" && depth > 0 ? rows.findRow({ name: parent, index: 0 }) : undefined;
}

interface Props {
  row: Row;
  /** Null: the whole name is shown. */
  prefix: string | null;
  /** Called when the folder is opened or closed with the pointer. */
  onToggled(): void;
}

export function TreeName({ row, prefix, onToggled }: Props) {
  const { length } = prefix === null ? "" : nestingOf(prefix, row).parent;
  // A value can have the name of its folder.
  const folder_length = row.name.length > length ? length : 0;
  if (row.index !== 0) return <NameCell name={row.name} folder_length={folder_length} sign={row.lock ? "lock" : "file"} />;
  const toggle = ({ currentTarget }: { currentTarget: HTMLElement }) => {
    currentTarget.closest<HTMLElement>(".virtual")?.focus();
    setFolderOpen(row.name, !row.open);
    onToggled();
  };
  const label = `${row.open ? "Collapse" : "Expand"} ${visibleName(row.name)}`;
  return (
    <NameCell name={row.name} folder_length={folder_length}>
      <button type="button" class={row.open ? "fold open" : "fold"} tabIndex={-1} aria-label={label} title={label} onClick={toggle} />
    </NameCell>
  );
}
