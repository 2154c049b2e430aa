// The values of a file, each with what an import would do with it.
import { useMemo, useState } from "preact/hooks";
import type { Expiry } from "cairn-client/values";
import { isSameValue, visibleName } from "../base/bytes";
import { count, span } from "../base/format";
import { maskedPreviewOf, previewOf } from "../base/preview";
import { Difference } from "../editor/difference";
import type { Item } from "./import_comparison";
import { isSecret, mayHavePassword } from "../base/secrets";
import type { HiddenRow, Paging } from "../parts/out_of_sight";
import { Mask } from "../parts/secret_text";

const opened_rows = 3;

/** In the order of the list: what can do harm comes first. */
const actions: Record<Item["action"], { label: string; summary: string; badge: string }> = {
  change: { label: "change", summary: "to change", badge: "warn" },
  keep: { label: "keep", summary: "different, but kept", badge: "" },
  skip: { label: "skip", summary: "skipped", badge: "bad" },
  create: { label: "create", summary: "to create", badge: "good" },
  unchanged: { label: "same", summary: "unchanged", badge: "" },
};
const order = Object.keys(actions) as Item["action"][];

function endingText({ lease }: Expiry, left: string | undefined): string {
  const parts = [...(left ? [`expires in ${left}`] : []), ...(lease ? [`tied to ${visibleName(lease)}`] : [])];
  return parts.join(", ") || "permanent";
}

/** Why it is skipped, or how it ends. */
function remarkOf({ entry, current, action, reason }: Item, now_ms: number): string {
  if (reason) return reason;
  const after = endingText(entry, entry.expire_ms === undefined ? entry.ttl : span(entry.expire_ms - now_ms));
  if (current && action !== "unchanged") {
    const before = endingText(current, current.expire && span(Date.parse(current.expire) - now_ms));
    if (before !== after) return `cluster: ${before}; file: ${after}`;
    if (entry.type && entry.type !== current.type) return `cluster: type ${current.type ?? "unknown"}; file: type ${entry.type}`;
  }
  return after === "permanent" ? "" : after;
}

function Content({ entry, current, action }: Item) {
  if (!current || action === "skip") return <Difference old={null} now={entry.value} />;
  if (current.value === null) return <p class="note">The content differs. There is too much to show all differences.</p>;
  return <Difference old={current.value} now={entry.value} />;
}

function Row({ item, is_first, now_ms }: { item: Item; is_first: boolean; now_ms: number }) {
  const { entry, current, action } = item;
  const differs = (action === "change" || action === "keep") && !isSameValue(current?.value ?? null, entry.value);
  const is_secret = isSecret(entry.name, entry.value, current?.value ?? null);
  const [is_open, setOpen] = useState(() => is_first && differs && !is_secret && !mayHavePassword(entry.value) && !mayHavePassword(current?.value ?? null));
  const remark = remarkOf(item, now_ms);
  return (
    <details open={is_open} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <span class={`badge ${actions[action].badge}`}>{actions[action].label}</span>{" "}
        <span class="mono preview-name">{visibleName(entry.name)}</span>{" "}
        {remark ? <span class="preview-remark">{remark}</span> : <span class="preview-remark mono cut">{is_secret ? <Mask /> : (maskedPreviewOf(entry.value) ?? previewOf(entry.value))}</span>}
      </summary>
      {is_open && <Content {...item} />}
    </details>
  );
}

/** The only action that the list shows; null: all. */
export type Filter = Item["action"] | null;

/** The written rows that the filter hides, and the overwrites behind "Show more". Overwrites are listed first. */
export function hiddenItems(items: readonly Item[], chosen: Filter, { shown_max }: Paging): HiddenRow[] {
  const isListed = (action: Item["action"]) => action === chosen || !items.some((item) => item.action === chosen);
  const rowsOf = (wanted: Item["action"], effect: string) => items.filter(({ action }) => action === wanted).map(({ entry }) => ({ name: entry.name, effect }));
  return [...rowsOf("change", "overwrite").slice(isListed("change") ? shown_max : 0), ...(isListed("create") ? [] : rowsOf("create", "create"))];
}

interface Props {
  items: readonly Item[];
  now_ms: number;
  chosen: Filter;
  setChosen(action: Filter): void;
  paging: Paging;
}

export function ImportPreview({ items, now_ms, chosen, setChosen, paging: { shown_max, showMore } }: Props) {
  const groups = useMemo(
    () => order.map((action) => ({ action, members: items.filter((item) => item.action === action) })).filter(({ members }) => members.length > 0),
    [items],
  );
  const only = groups.find(({ action }) => action === chosen);
  const listed = useMemo(() => only?.members ?? groups.flatMap(({ members }) => members), [groups, only]);
  return (
    <>
      <div class="bar preview-counts" role="group" aria-label="Show only">
        {groups.map(({ action, members }) => (
          <button key={action} type="button" aria-pressed={action === chosen} onClick={() => setChosen(action === chosen ? null : action)}>
            {count(members.length)} {actions[action].summary}
          </button>
        ))}
      </div>
      <div class="preview-rows" role="group" aria-label="Preview">
        {listed.slice(0, shown_max).map((item, i) => (
          <Row key={`${item.entry.line} ${i} ${item.entry.name}`} item={item} is_first={i < opened_rows} now_ms={now_ms} />
        ))}
        {listed.length > shown_max && (
          <button type="button" class="quiet" onClick={showMore}>
            Show more ({count(listed.length - shown_max)} left)
          </button>
        )}
      </div>
    </>
  );
}
