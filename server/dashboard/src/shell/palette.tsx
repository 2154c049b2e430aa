// Ctrl+K: finds values, views, actions and nodes, and does what is chosen.
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { hasStatus } from "cairn-client/error";
import { visibleName } from "../base/bytes";
import { AddDialog, BackupDialog, SnapshotDialog } from "../cluster/dialogs";
import { problemText } from "../connection/api";
import { connection } from "../connection/connection";
import { useKey } from "../base/keys";
import { matchingItems, nodeItems, type PaletteItem } from "./palette_items";
import { useFoundValues, type FoundValues } from "./palette_values";
import { formatPlace, goTo, openValue, type View } from "../base/place";
import { mayAdminister, mayWriteBelow } from "../connection/rights";
import { useGrants, useManagesCluster } from "../connection/session";
import { Sign, type SignName } from "../parts/sign";
import { useStore } from "../base/store";
import { search_limit_text } from "../base/value_rows";
import { all_stores, loadStores } from "../stores/all_stores";
import { last_change } from "../parts/last_change";
import { undoLastChange } from "../parts/toast";
import { focusValue } from "../editor/value_focus";
import "./palette.css";

function showNode(id: number): void {
  goTo({ view: "cluster", name: null, version: null });
  // The view has to be there first.
  setTimeout(() => document.querySelector(`[aria-label="Node ${id}"]`)?.scrollIntoView({ block: "center" }), 100);
}

function showName(name: string): void {
  goTo({ view: "values", prefix: name.slice(0, name.lastIndexOf("/") + 1), search: "", name, version: null }, () => focusValue(name));
}

function storeItem({ name }: { name: string }): PaletteItem {
  return { kind: "store", label: name, detail: "", sign: "store", run: () => location.assign(formatPlace({ view: "values" }, name)) };
}

const keyOf = ({ kind, label }: PaletteItem) => `${kind} ${label}`;

/** An item with exactly that label comes before the values. The first `settled` items stay in place when more values arrive. */
function arrange(items: PaletteItem[], search: string, names: readonly string[]): { shown: PaletteItem[]; settled: number } {
  const matching = matchingItems(items, search);
  const isExact = ({ label }: PaletteItem) => label.replace("…", "").toLowerCase() === search.toLowerCase();
  const values = names.map((name): PaletteItem => ({ kind: "value", label: name, detail: "", sign: "file", run: () => showName(name) }));
  const first = [...matching.filter(isExact), ...values];
  return { shown: [...first, ...matching.filter((item) => !isExact(item))], settled: first.length };
}

interface Choice {
  /** The key of an item that the user has moved to. It stays chosen when values arrive above it. */
  picked?: string;
  /** The position to choose otherwise. Arrow keys count here while nothing is listed. */
  steps: number;
  has_enter?: boolean;
}

/** Enter waits until later results can't change the chosen item. */
function useChoice(items: PaletteItem[], search: string, found: FoundValues, run: (item: PaletteItem) => void) {
  const [choice, setChoice] = useState<Choice>({ steps: 0 });
  const { shown, settled } = arrange(items, search, found.names);
  const wrap = (position: number) => (shown.length > 0 ? ((position % shown.length) + shown.length) % shown.length : -1);
  const picked_at = shown.findIndex((item) => keyOf(item) === choice.picked);
  const chosen = picked_at >= 0 ? picked_at : wrap(choice.steps);
  const is_certain = picked_at >= 0 || (choice.steps >= 0 && choice.steps < settled);
  useLayoutEffect(() => {
    if (!choice.has_enter || (found.is_searching && !is_certain)) return;
    setChoice({ ...choice, has_enter: false });
    // After a failure, the first item may not be what the user meant.
    if (shown[chosen] && (is_certain || found.error === undefined)) run(shown[chosen]);
  });
  const pick = (item: PaletteItem | undefined) => setChoice({ picked: item && keyOf(item), steps: 0 });
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.isComposing) return;
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step !== undefined && shown.length > 0) pick(shown[wrap(chosen + step)]);
    else if (step !== undefined) setChoice({ steps: choice.steps + step });
    else if (event.key !== "Enter") return;
    else if (found.error !== undefined && shown[chosen]) run(shown[chosen]);
    else {
      if (found.error !== undefined) found.again();
      setChoice({ ...choice, has_enter: true });
    }
    event.preventDefault();
  };
  return { shown, chosen, pick, onKeyDown };
}

function searchNote({ is_searching, error }: FoundValues, is_empty: boolean): string {
  if (is_searching) return "Searching…";
  if (error === undefined) return is_empty ? `Nothing found. ${search_limit_text}` : "";
  const reason = hasStatus(error, 0) ? "No node responded." : problemText(error);
  return `The search for values has failed. ${reason}${is_empty ? " Press Enter to retry." : ""}`;
}

type Asked = "add" | "snapshot" | "backup";

interface Props {
  views: readonly { view: View; title: string }[];
  onTheme(): void;
}

function useItems({ views, onTheme }: Props, ask: (asked: Asked) => void): PaletteItem[] {
  const { cluster } = useStore(connection);
  const grants = useGrants();
  const manages_cluster = useManagesCluster();
  const action = (label: string, sign: SignName, run: () => void): PaletteItem => ({
    kind: "action",
    label,
    detail: "",
    sign,
    run,
  });
  const create = () => {
    goTo({ view: "values", name: null, version: null });
    openValue("");
  };
  const { stores } = useStore(all_stores);
  const change = useStore(last_change);
  const createIn = (view: View) => () => goTo({ view, search: "", name: "", version: null });
  const managed = mayAdminister(grants);
  return [
    ...views.map(
      ({ view, title }): PaletteItem => ({
        kind: "view",
        label: title,
        detail: "",
        sign: view === "locks" ? "lock" : "folder",
        run: () => goTo({ view, search: "", only: "", name: null, version: null }),
      }),
    ),
    ...(mayWriteBelow(grants, "") ? [action("Create value", "plus", create)] : []),
    ...(change ? [{ ...action("Undo", "file", undoLastChange), detail: change.name ? `${visibleName(change.name)}: ${change.text}` : change.text }] : []),
    ...(managed ? [action("Create token…", "plus", createIn("tokens"))] : []),
    ...(manages_cluster ? [action("Create store…", "plus", createIn("stores"))] : []),
    ...(manages_cluster && cluster ? [action("Add member…", "plus", () => ask("add"))] : []),
    ...(managed && cluster
      ? [
          action("Download backup…", "file", () => ask("backup")),
          action("Take snapshot…", "file", () => ask("snapshot")),
        ]
      : []),
    action("Switch theme", "dark", onTheme),
    ...nodeItems(cluster, showNode),
    ...(manages_cluster ? stores.map(storeItem) : []),
  ];
}

interface OptionProps {
  item: PaletteItem;
  position: number;
  chosen: boolean;
  onChoose(): void;
  onRun(): void;
}

function Option({ item, position, chosen, onChoose, onRun }: OptionProps) {
  return (
    <div id={`palette-${position}`} role="option" aria-selected={chosen} onPointerMove={onChoose} onClick={onRun}>
      <Sign name={item.sign} />
      <span class={item.kind === "value" ? "mono palette-name" : item.kind === "store" ? "cut" : "palette-label"}>{visibleName(item.label)}</span>
      <small class="cut" title={item.detail || undefined}>{item.detail || item.kind}</small>
    </div>
  );
}

function PaletteDialog({ items, onClose }: { items: PaletteItem[]; onClose(): void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [typed, setTyped] = useState("");
  // Opens before the next key press, which is meant for the dialog.
  useLayoutEffect(() => {
    const opener = document.activeElement;
    dialog.current?.showModal();
    return () => {
      if (opener instanceof HTMLElement) opener.focus();
    };
  }, []);
  const run = (item: PaletteItem) => {
    onClose();
    // After the dialog has given back the focus.
    setTimeout(item.run);
  };
  const found = useFoundValues(typed.trim());
  const { shown, chosen, pick, onKeyDown } = useChoice(items, typed.trim(), found, run);
  useEffect(() => dialog.current?.querySelector('[aria-selected="true"]')?.scrollIntoView({ block: "nearest" }), [chosen]);
  return (
    <dialog
      class="palette"
      ref={dialog}
      aria-label="Find anything"
      onClose={onClose}
      onClick={(event) => {
        // Outside of it.
        if (event.target === event.currentTarget) onClose();
      }}
    >
      <input
        role="combobox"
        aria-label="Find values, stores, views, actions and nodes"
        aria-expanded="true"
        aria-controls="palette-items"
        aria-activedescendant={shown.length > 0 ? `palette-${chosen}` : undefined}
        placeholder="Find values, stores, views, actions and nodes"
        spellcheck={false}
        value={typed}
        onInput={(event) => {
          setTyped(event.currentTarget.value);
          pick(undefined);
        }}
        onKeyDown={onKeyDown}
      />
      <div id="palette-items" role="listbox" aria-label="Found">
        {shown.map((item, i) => (
          <Option
            key={keyOf(item)}
            item={item}
            position={i}
            chosen={i === chosen}
            onChoose={() => pick(item)}
            onRun={() => run(item)}
          />
        ))}
      </div>
      <p class="note" role="status">
        {searchNote(found, shown.length === 0)}
      </p>
    </dialog>
  );
}

/** The button that opens it, and what its actions ask. */
export function Palette(props: Props) {
  const [open, setOpen] = useState(false);
  const [asked, setAsked] = useState<Asked | null>(null);
  const { base, cluster, has_stores } = useStore(connection);
  const items = useItems(props, setAsked);
  const close = useMemo(() => () => setAsked(null), []);
  useKey("Control+k", () => setOpen(true));
  const lists_stores = useManagesCluster() && has_stores;
  useEffect(() => void (open && lists_stores && loadStores()), [open, lists_stores]);
  const common = cluster && { base, cluster, onClose: close };
  return (
    <>
      <button type="button" class="find" onClick={() => setOpen(true)}>
        <Sign name="search" /> <span>Find anything</span> <kbd aria-hidden="true">Ctrl K</kbd>
      </button>
      {open && <PaletteDialog items={items} onClose={() => setOpen(false)} />}
      {common && asked === "add" && <AddDialog {...common} />}
      {common && asked === "snapshot" && <SnapshotDialog {...common} />}
      {common && asked === "backup" && <BackupDialog {...common} />}
    </>
  );
}
