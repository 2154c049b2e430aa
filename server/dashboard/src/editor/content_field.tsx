// The content of an edit in the form that suits it: a switch, text, digits or a picture; and the line under it.
import { useMemo, useRef, useState } from "preact/hooks";
import { toBytes } from "cairn-client/values";
import { prettyJson, sizeText } from "../base/bytes";
import { flagOf } from "../base/flag_text";
import { useStore } from "../base/store";
import { live_characters_max, useFinding, type Finding } from "./content_check";
import { booleanOf, flipped, languageOf } from "./content_kind";
import { ImageView, pictureOf } from "./image_view";
import { useSettled } from "./settled";
import { FindButton, showPlace, TextField, verdict_id } from "./text_field";
import { hasNewText, type ValueEdit } from "./value_edit";
import { upload } from "./value_file";
import { formatNote, hex_bytes_max, hexDraft, textDraft } from "./value_text";

interface SwitchProps {
  text: string;
  before: string;
  fixed: boolean;
  onText(text: string): void;
}

/** It stays while a typo is in the text, and then shows and replaces what the value was. */
function Switch({ text, before, fixed, onText }: SwitchProps) {
  const word = booleanOf(text) === null ? before : text;
  const is_on = booleanOf(word);
  if (is_on === null || typeof flagOf(text)?.setting === "number") return null;
  const is_unsaved = text !== before;
  return (
    <button
      type="button"
      class={is_unsaved ? "switch unsaved" : "switch"}
      role="switch"
      aria-checked={is_on}
      disabled={fixed}
      onClick={() => onText(flipped(word))}
    >
      <span class="sr">True or false</span>
      <span class="mono" aria-hidden="true">
        {word.trim()}
      </span>
      {is_unsaved && <span class="badge warn">Not saved yet</span>}
    </button>
  );
}

/** Returns any other text unchanged. */
function formattedJson(text: string): string {
  const pretty = prettyJson(text);
  if (pretty === null) return text;
  return text.endsWith("\n") ? `${pretty}\n` : pretty;
}

/** Other ways to look at the text. */
function Formats({ edit, fixed }: { edit: ValueEdit; fixed: boolean }) {
  const { draft, bytes } = useStore(edit.state);
  const { format, text } = draft;
  const as_text = useMemo(() => (format === "hex" && bytes !== null ? textDraft(bytes) : null), [draft]);
  const settled = useSettled(text) ?? "";
  const sample = text.length > live_characters_max ? settled : text;
  const can_format = useMemo(() => format === "text" && !fixed && formattedJson(sample) !== sample, [format, sample, fixed]);
  const toggle = () => {
    const other = as_text ?? hexDraft(bytes ?? "");
    if (other.format !== "large") edit.setDraft(other);
    else edit.state.update({ note: { text: `Values over ${sizeText(hex_bytes_max)} cannot be shown as hex.`, bad: true } });
  };
  return (
    <>
      {can_format && (
        <button type="button" class="quiet" onClick={() => edit.type(formattedJson(text))}>
          Format JSON
        </button>
      )}
      {(format === "text" || as_text) && (
        <button type="button" class="quiet" onClick={toggle}>
          {format === "text" ? "Show as hex" : "Show as text"}
        </button>
      )}
    </>
  );
}

function Upload({ edit }: { edit: ValueEdit }) {
  const chooser = useRef<HTMLInputElement>(null);
  const take = (input: HTMLInputElement) => {
    const file = input.files?.[0];
    if (file) void upload(edit, file);
    // The same file can be chosen again after it has changed.
    input.value = "";
  };
  return (
    <>
      <input type="file" hidden ref={chooser} onChange={(event) => take(event.currentTarget)} />
      <button type="button" class="quiet" onClick={() => chooser.current?.click()}>
        Upload file…
      </button>
    </>
  );
}

/** Whether the text is what it should be, or what became of the last save. */
function Verdict({ edit, finding: { text, question, is_doubtful, offset } }: { edit: ValueEdit; finding: Finding }) {
  const { bytes, note } = useStore(edit.state);
  const is_bad = bytes === null || (note ? note.bad : question !== null || is_doubtful);
  return (
    <p id={verdict_id} role="status" class={`verdict ${is_bad ? "bad" : note ? "good" : ""}`}>
      {note?.text ?? (bytes === null ? "Enter pairs of hexadecimal digits, such as 00 ff." : text)}
      {!note && offset !== undefined && (
        <button type="button" class="quiet" onClick={() => showPlace(offset)}>
          Go there
        </button>
      )}
    </p>
  );
}

/** `fixed`: it can be read and copied only. */
export function ContentField({ edit, fixed }: { edit: ValueEdit; fixed: boolean }) {
  const { name, basis, draft, bytes } = useStore(edit.state);
  const [wants_digits, setWantsDigits] = useState(false);
  const before = useMemo(() => edit.text_before, [basis]);
  const finding = useFinding(name, before, draft.format === "text" ? draft.text : null);
  const picture = useMemo(() => (draft.format === "text" ? null : pictureOf(bytes)), [draft]);
  const shows_picture = picture !== null && (draft.format === "large" || !wants_digits);
  const format_note = useMemo(() => (picture ? "" : formatNote(draft, bytes)), [draft]);
  const type = (text: string) => {
    // Digits that become an image while they are typed stay in sight.
    setWantsDigits(draft.format === "hex");
    edit.type(text);
  };
  return (
    <>
      {draft.format === "text" && <Switch text={draft.text} before={before} fixed={fixed} onText={type} />}
      {shows_picture ? (
        <ImageView picture={picture} />
      ) : draft.format === "large" ? (
        <p class="note">
          This value has {sizeText(toBytes(draft.bytes).length)} and is too large to edit here. To change it, download it
          and upload the changed file.
        </p>
      ) : (
        <TextField
          key={draft.format}
          text={draft.text}
          is_stored={!hasNewText(edit.state.get()) || draft === edit.merged}
          language={draft.format === "text" ? languageOf(name, draft.text) : null}
          finding={finding}
          invalid={bytes === null}
          fixed={fixed}
          onText={type}
        />
      )}
      {format_note && <p class="note format">{format_note}</p>}
      <div class="bar">
        <Verdict edit={edit} finding={finding} />
        <span class="tools">
          <FindButton />
          {picture && draft.format === "hex" ? (
            <button type="button" class="quiet" onClick={() => setWantsDigits(shows_picture)}>
              {shows_picture ? "Show as hex" : "Show as image"}
            </button>
          ) : (
            <Formats edit={edit} fixed={fixed} />
          )}
          {!fixed && <Upload edit={edit} />}
        </span>
      </div>
    </>
  );
}
