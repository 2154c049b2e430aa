// The folders around the top row of a tree, in one line that stays in sight while the tree scrolls.
import { visibleName } from "../base/bytes";

export const parents_px = 28;

/** Outermost first. `position` is that of the folder's row. */
export type Parents = readonly { text: string; position: number }[];

// The outer folders tell production from staging, and the inner ones name the setting.
const shown_at_each_end = 2;

interface Props {
  /** What to show for a row at the first level. */
  root: string;
  parents: Parents;
  onSelect(position: number): void;
}

/** Screen readers get the whole name in each row, and the Left key leads to a parent. */
export function TreeParents({ root, parents, onSelect }: Props) {
  const shown = [...parents];
  const hidden = shown.slice(shown_at_each_end, -shown_at_each_end);
  if (hidden.length > 1) shown.splice(shown_at_each_end, hidden.length, { text: "…/", position: hidden.at(-1)?.position ?? 0 });
  return (
    <div class="tree-parents" aria-hidden="true" onPointerUp={(event) => event.stopPropagation()}>
      <p style={{ height: `${parents_px}px` }} title={visibleName(root + parents.map(({ text }) => text).join(""))}>
        {shown.length === 0 && <span>{visibleName(root) || "All names"}</span>}
        {shown.map(({ text, position }, i) => (
          <span key={i} class="parent" onClick={() => onSelect(position)}>
            {visibleName(text)}
          </span>
        ))}
      </p>
    </div>
  );
}
