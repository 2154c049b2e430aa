// Fields whose text counts when the person presses Enter, leaves the field or picks a suggestion.
import { useEffect, useId, useState } from "preact/hooks";
import { serverNow } from "../connection/clock";
import { parseMoment, typedMoment } from "../base/moments";

interface Props {
  label: string;
  placeholder: string;
  value: string;
  onChange(value: string): void;
}

interface FieldProps extends Omit<Props, "onChange"> {
  suggestions: readonly string[];
  /** Returns what is wrong with the text; empty: it was taken. */
  take(text: string): string;
}

export function FilterField({ label, placeholder, value, suggestions, take }: FieldProps) {
  const [typed, setTyped] = useState(value);
  const [fault, setFault] = useState("");
  const id = useId();
  useEffect(() => {
    setTyped(value);
    setFault("");
  }, [value]);
  const commit = (text: string) => setFault(text === value ? "" : take(text.trim()));
  return (
    <span class="filter-field">
      <label>
        {label}
        <input
          value={typed}
          placeholder={placeholder}
          list={`${id}-suggestions`}
          aria-invalid={fault !== ""}
          aria-describedby={fault ? id : undefined}
          spellcheck={false}
          autocapitalize="off"
          autocomplete="off"
          onInput={(event) => setTyped(event.currentTarget.value)}
          onChange={(event) => commit(event.currentTarget.value)}
        />
      </label>
      <datalist id={`${id}-suggestions`}>
        {suggestions.map((suggestion) => (
          <option key={suggestion} value={suggestion} />
        ))}
      </datalist>
      {fault && (
        <span id={id} class="filter-fault" role="alert">
          {fault}
        </span>
      )}
    </span>
  );
}

const usual_moments = ["10m ago", "1h ago", "6h ago", "1d ago"];

export function MomentField({ value, onChange, ...rest }: Props) {
  const take = (text: string) => {
    const moment = parseMoment(text, serverNow());
    if (moment === null) return "Enter a time such as 14:05 or 2026-12-26 14:05, a duration such as 10m, or an index. When the clocks change, add an offset such as +01:00.";
    onChange(moment);
    return "";
  };
  return <FilterField {...rest} value={typedMoment(value)} suggestions={usual_moments} take={take} />;
}
