// The dialog that gives a flag a percentage, and the way to it from an open value.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Value } from "cairn-client/values";
import { visibleName } from "../base/bytes";
import { flagOf, isFlagName } from "../base/flag_text";
import { CommentField, useComment } from "../parts/comment";
import { Confirm } from "../parts/dialog";
import type { MenuItem } from "../parts/menu";
import { setFlag, type SeenFlag } from "./flag_write";

/** Only Save writes: a slider that saved while it moves would turn the flag on for users by accident. */
export function PercentageDialog({ seen, onClose }: { seen: SeenFlag; onClose(): void }) {
  const { name, flag } = seen;
  const is_switch = typeof flag.setting === "boolean";
  const percent = Number(flag.setting) * (is_switch ? 100 : 1);
  const [typed, setTyped] = useState(String(percent));
  const wanted = flagOf(`${typed}%`);
  const is_changed = wanted !== undefined && wanted.setting !== percent;
  const { comment, is_valid, field: comment_field } = useComment();
  const save = async () => {
    await setFlag(seen, Number(typed), comment);
    return "";
  };
  const field = { min: 0, max: 100, value: typed, onInput: (event: { currentTarget: HTMLInputElement }) => setTyped(event.currentTarget.value) };
  return (
    <Confirm title={`${is_switch ? "Roll out" : "Change"} ${visibleName(name)}`} action="Save" disabled={!is_changed || !is_valid} run={save} onClose={onClose}>
      <div class="flag-fields">
        <input type="range" aria-label="Percentage" autofocus {...field} />
        <input type="number" aria-label="Exact percentage" class="short" inputMode="numeric" aria-invalid={!wanted} {...field} />%
      </div>
      {wanted ? (
        <p class="note">{is_changed ? `Not saved yet: ${flag.word} → ${wanted.word}` : "Choose the share of users for whom this flag is on."}</p>
      ) : (
        <p class="bad">Enter a whole number from 0 to 100, without leading zeros.</p>
      )}
      {is_switch && !isFlagName(name) && (
        <p class="warn">This value is not in flags/. A program that expects true or false here can't read a percentage.</p>
      )}
      <CommentField {...comment_field} />
    </Confirm>
  );
}

/** On a phone, the list has no room for this. No items for a value that is no switch. */
export function useRollOut(live: Value | null, disabled: boolean): { items: MenuItem[]; dialog: ComponentChildren } {
  const [seen, setSeen] = useState<SeenFlag | null>(null);
  const flag = live && flagOf(live.value);
  const is_switch = live && flag && typeof flag.setting === "boolean";
  return {
    items: is_switch ? [{ label: "Roll out…", disabled, onSelect: () => setSeen({ name: live.name, index: live.index, flag }) }] : [],
    dialog: seen && <PercentageDialog seen={seen} onClose={() => setSeen(null)} />,
  };
}
