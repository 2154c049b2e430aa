// The form of an edit: the text of the value, how long it lasts, and what is wrong with it.
import { useMemo, useState } from "preact/hooks";
import { toBytes, type Value } from "cairn-client/values";
import { prettyJson, sizeText, visibleName } from "../base/bytes";
import { Question } from "../parts/dialog";
import { jsonProblem, looksLikeJson } from "../base/json_text";
import { mayWrite, writablePrefixes } from "../connection/rights";
import { useGrants } from "../connection/session";
import { useStore } from "../base/store";
import { TextField } from "./text_field";
import type { EditState, ValueEdit } from "./value_edit";
import { bytesOfDraft, hex_bytes_max, hexAsText, hexDraft, jsonFault } from "./value_text";

interface Props {
  edit: ValueEdit;
  /** As it is now; null: there is none. */
  live: Value | null;
  onSaved(name: string): void;
}

/** What happened to the value while somebody types. */
function Changed({ edit, live }: { edit: ValueEdit; live: Value | null }) {
  const { basis, is_foreign, busy } = useStore(edit.state);
  if (busy || edit.prefix !== null) return null;
  if (!live) {
    return (
      <p class="warn" role="status">
        {basis
          ? "This value was deleted or has expired since you opened it."
          : "There is no value with this name now."}
      </p>
    );
  }
  if (basis && !is_foreign && live.index <= basis.index) return null;
  return (
    <p class="warn" role="status">
      {basis
        ? `This value has changed since you began to edit it. Its index is now ${live.index}; yours is ${basis.index}.`
        : `This value was created since you opened the editor. Its index is ${live.index}.`}{" "}
      <button
        type="button"
        onClick={() => edit.state.update({ clash: { wanted: "save", theirs: live, unread: null } })}
      >
        Compare
      </button>
    </p>
  );
}

/** Other ways to look at the text. */
function Formats({ edit }: { edit: ValueEdit }) {
  const { draft } = useStore(edit.state);
  const { format, text, crlf } = draft;
  const as_text = useMemo(() => (format === "hex" ? hexAsText(text) : null), [format, text]);
  const json = useMemo(() => (format === "text" ? prettyJson(text) : null), [format, text]);
  const [too_long, setTooLong] = useState<string | null>(null);
  const toggle = () => {
    if (format === "hex") {
      if (as_text) edit.setDraft(as_text);
      return;
    }
    const as_hex = hexDraft(toBytes(bytesOfDraft(draft) ?? ""));
    if (as_hex.format === "hex") edit.setDraft(as_hex);
    else setTooLong(text);
  };
  return (
    <>
      {crlf && <span class="note">CRLF line endings are preserved.</span>}
      {too_long === text && <span class="note">Values over {sizeText(hex_bytes_max)} cannot be shown as hex.</span>}
      {json !== null && json !== text && (
        <button type="button" class="quiet" onClick={() => edit.setDraft({ ...draft, text: json })}>
          Format JSON
        </button>
      )}
      {format !== "large" && (format === "text" || as_text) && (
        <button type="button" class="quiet" onClick={toggle}>
          {format === "text" ? "Show as hex" : "Show as text"}
        </button>
      )}
    </>
  );
}

/** Whether the text is what it should be, or what became of the last save. */
function Verdict({ state: { draft, bytes, note } }: { state: EditState }) {
  const problem = useMemo(() => (draft.format === "text" ? jsonProblem(draft.text) : null), [draft]);
  const is_json = draft.format === "text" && looksLikeJson(draft.text);
  return (
    <p role="status" class={`verdict ${note?.bad || bytes === null || problem ? "bad" : note ? "good" : ""}`}>
      {draft.format === "large"
        ? ""
        : bytes === null
          ? "Enter pairs of hexadecimal digits, such as 00 ff."
          : (note?.text ?? (problem ? `Not valid JSON: ${problem}` : is_json ? "Valid JSON" : ""))}
    </p>
  );
}

function Expiry({ edit }: { edit: ValueEdit }) {
  const { basis, ttl, drops_expiry } = useStore(edit.state);
  const toggle = () => edit.state.update({ drops_expiry: !drops_expiry });
  return (
    <>
      <label class="ttl">
        TTL{" "}
        <input
          class="short"
          placeholder={basis?.expire && !drops_expiry ? "unchanged" : "none"}
          value={ttl}
          onInput={(event) => edit.state.update({ ttl: event.currentTarget.value })}
        />
      </label>
      {(basis?.lease || (!ttl && basis?.expire)) && (
        <label class="check">
          <input type="checkbox" checked={drops_expiry} onChange={toggle} />{" "}
          {!basis.lease ? "Never expires" : ttl ? "Remove the lease" : "Never expires (removes the lease)"}
        </label>
      )}
    </>
  );
}

function NameField({ edit }: { edit: ValueEdit }) {
  const { name } = useStore(edit.state);
  return (
    <label class="field">
      Name{" "}
      <input
        required
        class="mono"
        spellcheck={false}
        autocapitalize="off"
        value={name}
        // What was read was read of another name.
        onInput={(event) => edit.state.update({ name: event.currentTarget.value, basis: null })}
      />
    </label>
  );
}

/** Why nothing can be saved. */
function Refusal({ is_new }: { is_new: boolean }) {
  const prefixes = writablePrefixes(useGrants()).map(visibleName).join(" or ");
  return (
    <p class="note" role="status">
      {is_new ? `Your token can create names that start with ${prefixes}.` : "Your token can't change this value."}
    </p>
  );
}

export function ValueForm({ edit, live, onSaved }: Props) {
  const state = useStore(edit.state);
  const { name, basis, draft, bytes, busy } = state;
  const [asked, setAsked] = useState(false);
  const is_new = edit.prefix !== null;
  const may_write = mayWrite(useGrants(), name);
  const fixed = !is_new && !may_write;
  const fault = useMemo(() => (bytes !== null && basis ? jsonFault(bytes, basis.value) : null), [bytes, basis]);
  const save = async () => {
    setAsked(false);
    if (may_write && (await edit.save())) onSaved(edit.state.get().name);
  };
  return (
    <form
      class="editor"
      onSubmit={(event) => {
        event.preventDefault();
        if (fault !== null) setAsked(true);
        else void save();
      }}
    >
      {is_new && <NameField edit={edit} />}
      <Changed edit={edit} live={live} />
      {!may_write && <Refusal is_new={is_new} />}
      {draft.format === "large" ? (
        <p class="note">
          This value is not plain text and is too large to edit here (limit: {sizeText(hex_bytes_max)}). Use the HTTP API
          or the command line instead.
        </p>
      ) : (
        <TextField
          text={draft.text}
          invalid={bytes === null}
          fixed={fixed}
          onText={(text) => {
            edit.setDraft({ ...edit.state.get().draft, text });
            edit.state.update({ note: null });
          }}
        />
      )}
      <div class="bar">
        <Verdict state={state} />
        <span class="spacer" />
        <Formats edit={edit} />
      </div>
      {!fixed && (
        <footer class="bar">
          <button type="submit" class="primary" disabled={busy || bytes === null || !may_write || !edit.is_dirty} title="Ctrl+S">
            {busy ? "Saving…" : basis && !is_new ? "Save" : "Create"}
          </button>
          <Expiry edit={edit} />
        </footer>
      )}
      {asked && (
        <Question
          title="Save text that isn't valid JSON?"
          action="Save anyway"
          onAct={() => void save()}
          onKeep={() => setAsked(false)}
        >
          {`The value was valid JSON before. Now it isn't: ${fault}`}
        </Question>
      )}
    </form>
  );
}
