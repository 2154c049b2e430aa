// Names, each with a difference that opens below it.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Bytes } from "cairn-client/values";
import { visibleName } from "../base/bytes";
import { count } from "../base/format";
import { maskedPreviewOf, previewOf } from "../base/preview";
import { Difference } from "../editor/difference";
import { isSecret, mayHavePassword } from "../base/secrets";
import { Comment } from "../parts/comment";
import { usePaging, type Paging } from "../parts/out_of_sight";
import { Mask } from "../parts/secret_text";

export interface NamedDifference {
  name: string;
  /** A word for what happens, and the class of its badge. */
  label: string;
  badge: "good" | "warn" | "bad" | "";
  /** The row shows this instead of the beginning of the value. */
  remark: string;
  /** Of the write that the remark is about. */
  comment?: string;
  old: Bytes | null;
  now: Bytes | null;
}

const opened_rows = 3;

interface RowProps {
  item: NamedDifference;
  starts_open: boolean;
  below?(name: string): ComponentChildren;
}

function Row({ item: { name, label, badge, remark, comment, old, now }, starts_open, below }: RowProps) {
  const is_secret = isSecret(name, old, now);
  const [is_open, setOpen] = useState(() => starts_open && !is_secret && !mayHavePassword(old) && !mayHavePassword(now));
  const value = now ?? old ?? "";
  return (
    <details open={is_open} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <span class={`badge ${badge}`}>{label}</span> <span class="mono preview-name">{visibleName(name)}</span>{" "}
        {remark ? <span class="preview-remark">{remark}</span> : !is_open && <span class="preview-remark mono cut">{is_secret ? <Mask /> : (maskedPreviewOf(value) ?? previewOf(value))}</span>}
      </summary>
      {is_open && comment && <p class="note"><Comment text={comment} /></p>}
      {is_open && <Difference old={old} now={now} />}
      {is_open && below?.(name)}
    </details>
  );
}

interface Props extends Pick<RowProps, "below"> {
  label: string;
  items: readonly NamedDifference[];
  /** For an owner that has to know which rows are behind "Show more". */
  paging?: Paging;
}

export function DifferenceList({ label, items, below, paging }: Props) {
  const own_paging = usePaging();
  const { shown_max, showMore } = paging ?? own_paging;
  return (
    <div class="preview-rows differences" role="group" aria-label={label}>
      {items.slice(0, shown_max).map((item, i) => (
        <Row key={`${i} ${item.name}`} item={item} starts_open={i < opened_rows && item.badge !== ""} below={below} />
      ))}
      {items.length > shown_max && (
        <button type="button" class="quiet" onClick={showMore}>
          Show more ({count(items.length - shown_max)} left)
        </button>
      )}
    </div>
  );
}
