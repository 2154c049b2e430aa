// A text field that colours JSON: the coloured text lies under the transparent one that is typed.
import { useMemo } from "preact/hooks";
import { jsonParts } from "../base/json_text";

interface Props {
  text: string;
  invalid: boolean;
  /** It can be read and copied only. */
  fixed: boolean;
  onText(text: string): void;
}

export function TextField({ text, invalid, fixed, onText }: Props) {
  return useMemo(() => {
    const parts = jsonParts(text);
    return (
      <div class={`text-field ${parts ? "coloured" : ""}`}>
        {/* As high as the text, with a line that has just begun. */}
        {parts && (
          <pre aria-hidden="true">
            {parts.map(({ kind, text: part }) => (kind === "other" ? part : <span class={kind}>{part}</span>))}
            {"\n"}
          </pre>
        )}
        <textarea
          aria-label="Value"
          spellcheck={false}
          autocapitalize="off"
          value={text}
          aria-invalid={invalid}
          readOnly={fixed}
          onInput={(event) => onText(event.currentTarget.value)}
        />
      </div>
    );
  }, [text, invalid, fixed]);
}
