// The preview of a value in a list. A secret is not in the document until the user asks for it.
import { useState } from "preact/hooks";
import { visibleName } from "../base/bytes";
import { isSecret, mask } from "../base/secrets";

/** Its length says nothing about the value. */
export function Mask() {
  return (
    <span role="img" aria-label="Hidden value">
      {mask}
    </span>
  );
}

interface Props {
  name: string;
  text: string;
  /** `text` without the passwords inside it, if it has any. */
  masked?: string;
  /** For a `text` that is more than the beginning of one value. */
  is_secret?: boolean;
  /** In a list, Tab only reaches the selected row. */
  is_tab_stop?: boolean;
}

export function SecretText({ name, text, masked, is_secret = isSecret(name, text), is_tab_stop = false }: Props) {
  // A new value is hidden again.
  const [revealed, setRevealed] = useState<string | null>(null);
  if (!is_secret && (masked ?? text) === text) return <>{text}</>;
  const is_shown = revealed === text;
  const verb = is_shown ? "Hide" : "Show";
  return (
    <>
      <button
        type="button"
        class="row-control reveal"
        tabIndex={is_tab_stop ? 0 : -1}
        aria-label={`${verb} ${visibleName(name)}`}
        onClick={() => setRevealed(is_shown ? null : text)}
      >
        {verb}
      </button>
      {is_shown ? text : is_secret ? <Mask /> : masked}
    </>
  );
}
