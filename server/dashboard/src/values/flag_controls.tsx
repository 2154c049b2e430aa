// The controls for flags in the list of values. A row only ever shows what the cluster has stored.
import { useState } from "preact/hooks";
import { visibleName } from "../base/bytes";
import { isFlagName } from "../base/flag_text";
import { reportingFailure, setFlag, type SeenFlag } from "../editor/flag_write";

interface Props {
  seen: SeenFlag;
  disabled: boolean;
  is_tab_stop: boolean;
  onPercentage(seen: SeenFlag): void;
}

function FlagSwitch({ seen, disabled, is_tab_stop, onPercentage }: Props) {
  const { name, index, flag } = seen;
  // The switch stays busy until the list has a newer version, because another write with this index would fail.
  const [replaced_index, setReplacedIndex] = useState(0);
  const is_saving = replaced_index === index;
  const flip = async ({ detail, ctrlKey, metaKey, shiftKey }: MouseEvent) => {
    // A click with one of these keys was meant to select the row. A double click can begin on a folder and end here.
    if (is_saving || detail > 1 || ctrlKey || metaKey || shiftKey) return;
    setReplacedIndex(index);
    if (!(await reportingFailure(name, () => setFlag(seen, !flag.setting)))) setReplacedIndex(0);
  };
  return (
    <>
      <button
        type="button"
        role="switch"
        class="row-control flag-switch"
        tabIndex={is_tab_stop ? 0 : -1}
        disabled={disabled}
        aria-label={visibleName(name)}
        aria-checked={flag.setting === true}
        aria-busy={is_saving}
        onClick={(event) => void flip(event)}
        onKeyDown={(event) => event.repeat && event.key === "Enter" && event.preventDefault()}
      />
      {flag.word}
      {!disabled && !is_saving && (
        <button
          type="button"
          class={isFlagName(name) ? "roll-out" : "roll-out on-demand"}
          tabIndex={is_tab_stop ? 0 : -1}
          title="Turn on for a percentage of users"
          aria-label={`Roll out ${visibleName(name)}`}
          aria-haspopup="dialog"
          onClick={() => onPercentage(seen)}
        />
      )}
      {is_saving && <span class="flag-saving"> Saving…</span>}
    </>
  );
}

export function FlagControl(props: Props) {
  const { seen, disabled, is_tab_stop } = props;
  const { setting, word } = seen.flag;
  if (typeof setting === "boolean") return <FlagSwitch {...props} />;
  return (
    <>
      <button
        type="button"
        class="row-control flag-share"
        style={{ "--share": setting / 100 }}
        tabIndex={is_tab_stop ? 0 : -1}
        disabled={disabled}
        title="Change percentage"
        aria-label={`Change ${visibleName(seen.name)}, now ${word}`}
        aria-haspopup="dialog"
        onClick={() => props.onPercentage(seen)}
      />
      {word}
    </>
  );
}
