// The form of an edit: the text of the value, how long it lasts, and what is wrong with it.
import { useRef, useState } from "preact/hooks";
import type { Bytes, Value } from "cairn-client/values";
import { hasHiddenSpace, visibleLine, visibleName } from "../base/bytes";
import { useCleanup } from "../base/cleanup";
import { CommentField, isCommentValid } from "../parts/comment";
import { Question } from "../parts/dialog";
import { useLacksLeader, waiting_text } from "../connection/leader";
import { allowingGrants, mayWrite, scopeText, writablePrefixes } from "../connection/rights";
import { credentialWord, useGrants } from "../connection/session";
import { useStore } from "../base/store";
import { checkSave, type Finding } from "./content_check";
import { ContentField } from "./content_field";
import { Difference } from "./difference";
import { useSettled } from "./settled";
import { showPlace } from "./text_field";
import { hasNewText, type ValueEdit } from "./value_edit";
import { upload } from "./value_file";
import { keepFocusInValue, text_selector } from "./value_focus";
import { Author } from "./value_history";
import { Target } from "../parts/target";
import "./content.css";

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
      <Author name={live.name} index={live.index} />{" "}
      <button
        type="button"
        onClick={() => edit.state.update({ clash: { wanted: "save", theirs: live, unread: null } })}
      >
        Compare
      </button>
    </p>
  );
}

/** One click must not lose a draft. */
export function Discarded({ edit }: { edit: ValueEdit }) {
  const state = useStore(edit.state);
  const { length } = state.discarded;
  if (length === 0) return null;
  const leave = (button: HTMLButtonElement) => button.form?.querySelector<HTMLElement>(`${text_selector}, .tools button`)?.focus();
  const restore = (button: HTMLButtonElement) => {
    leave(button);
    edit.restoreDiscarded();
  };
  const forget = (button: HTMLButtonElement) => {
    leave(button);
    edit.forgetDiscarded();
  };
  return (
    <p class="warn" role="status">
      {length > 1 ? `Your draft was discarded, and ${length - 1} more.` : "Your draft was discarded."}{" "}
      <button type="button" disabled={state.busy} onClick={(event) => restore(event.currentTarget)}>
        Bring it back
      </button>{" "}
      <button type="button" class="quiet" onClick={(event) => forget(event.currentTarget)}>
        {length > 1 ? "Forget them" : "Forget it"}
      </button>
    </p>
  );
}

// Comparing more with each key would slow down typing.
const compared_at_once_bytes_max = 20_000;

/** What saving would change. It is in sight while somebody types, so that saving takes no extra step. */
function Changes({ edit, old, now }: { edit: ValueEdit; old: Bytes; now: Bytes }) {
  const settled = useSettled(now);
  const is_small = old.length + now.length <= compared_at_once_bytes_max;
  const shown = is_small ? now : settled;
  const revert = (button: HTMLButtonElement) => {
    // The button goes away with the changes.
    button.form?.querySelector<HTMLElement>(`${text_selector}, .tools button`)?.focus();
    edit.revert();
  };
  return (
    <div class="changes">
      <details open>
        <summary>Your changes</summary>
        {shown === null ? <p class="note">Comparing…</p> : <Difference old={old} now={shown} brief />}
      </details>
      <button type="button" class="quiet" disabled={edit.state.get().busy} onClick={(event) => revert(event.currentTarget)}>
        Revert
      </button>
    </div>
  );
}

/** Handlers for an element on which a file can be dropped. `edit` null: it takes none. */
function useFileDrop(edit: ValueEdit | null) {
  const [is_over, setOver] = useState(false);
  const follow = (event: DragEvent) => {
    if (!edit || !event.dataTransfer?.types.includes("Files")) return;
    event.preventDefault();
    setOver(event.type === "dragover");
    const [file, second] = event.type === "drop" ? event.dataTransfer.files : [];
    if (second) edit.state.update({ note: { text: "Drop one file at a time.", bad: true } });
    else if (file) void upload(edit, file);
  };
  return { is_over, handlers: { onDragOver: follow, onDragLeave: follow, onDrop: follow } };
}

/** Saves, after a question if the content isn't what it is meant to be. */
function useCheckedSave(edit: ValueEdit, onSaved: Props["onSaved"]) {
  const [doubt, setDoubt] = useState<Finding | null>(null);
  const [is_checking, setChecking] = useState(false);
  const is_shown = useRef(true);
  useCleanup(() => (is_shown.current = false));
  const save = async () => {
    setDoubt(null);
    const is_saved = await edit.save();
    // The person may have opened another value meanwhile.
    if (!is_shown.current) return;
    const { name } = edit.state.get();
    if (is_saved) onSaved(name);
    if (is_saved || edit.prefix === null) keepFocusInValue(name);
  };
  const submit = async (): Promise<void> => {
    const state = edit.state.get();
    const { name, basis, bytes } = state;
    if (is_checking || state.busy || bytes === null) return;
    // An untouched form for a new value goes on, and asks for a name.
    if (!edit.is_dirty && edit.prefix === null) return;
    // A new TTL alone needs no check.
    if (basis && !hasNewText(state)) return save();
    setChecking(true);
    const finding = await checkSave(name, basis?.value ?? "", bytes).finally(() => setChecking(false));
    // Loading a check takes time, in which the person may have discarded the text or typed on.
    if (!is_shown.current) return;
    if (edit.state.get().bytes !== bytes || edit.state.get().name !== name) await submit();
    else if (finding.question) setDoubt(finding);
    else await save();
  };
  const keep = () => {
    const offset = edit.state.get().draft.format === "text" ? doubt?.offset : undefined;
    setDoubt(null);
    // After the dialog has given the focus back.
    if (offset !== undefined) setTimeout(() => showPlace(offset));
  };
  const question = doubt?.question && (
    <Question title={doubt.question} action="Save anyway" onAct={() => void save()} onKeep={keep}>
      {doubt.text}
    </Question>
  );
  return { submit, is_checking, question };
}

function Expiry({ edit }: { edit: ValueEdit }) {
  const { basis, ttl, drops_expiry } = useStore(edit.state);
  const toggle = () => edit.state.update({ drops_expiry: !drops_expiry, note: null });
  return (
    <>
      <label class="ttl">
        TTL{" "}
        <input
          class="short"
          placeholder={basis?.expire && !drops_expiry ? "unchanged" : "none"}
          value={ttl}
          onInput={(event) => edit.state.update({ ttl: event.currentTarget.value, note: null })}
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
        onInput={(event) => edit.state.update({ name: event.currentTarget.value, basis: null, unconfirmed: null })}
      />
    </label>
  );
}

function oddityOf(name: string): string | null {
  if (hasHiddenSpace(name)) return "has a space that is easy to miss";
  if (name.includes("//")) return "has two slashes in a row, which make a folder without a name";
  return name.startsWith("/") ? "starts with a slash, so it differs from the same name without one" : null;
}

/** Such names are valid, but usually typos. */
function NameWarning({ name }: { name: string }) {
  const oddity = oddityOf(name);
  if (!oddity) return null;
  return (
    <p class="warn" role="status">
      This name {oddity}: <span class="mono">{visibleName(name)}</span>
    </p>
  );
}

/** Why nothing can be saved. */
function Refusal({ is_new }: { is_new: boolean }) {
  const grants = useGrants();
  const writable = allowingGrants(grants, true);
  const has_only_prefixes = writable.every(({ prefix }) => prefix !== undefined);
  const names = has_only_prefixes ? `names that start with ${writablePrefixes(grants).join(" or ")}` : writable.map(scopeText).join(" or ");
  const ability = !is_new ? "can't change this value" : writable.length === 0 ? "can't create values" : `can create ${visibleLine(names)}`;
  return (
    <p class="note" role="status">
      Your {credentialWord()} {ability}.
    </p>
  );
}

export function ValueForm({ edit, live, onSaved }: Props) {
  const state = useStore(edit.state);
  const { name, basis, bytes, busy } = state;
  const is_new = edit.prefix !== null;
  const may_write = mayWrite(useGrants(), name);
  const fixed = !is_new && !may_write;
  const is_waiting = useLacksLeader() && busy;
  const { submit, is_checking, question } = useCheckedSave(edit, onSaved);
  const drop = useFileDrop(fixed ? null : edit);
  const can_save = !busy && bytes !== null && may_write && edit.is_dirty && isCommentValid(state.comment);
  return (
    <form
      class={drop.is_over ? "editor dropping" : "editor"}
      {...drop.handlers}
      onSubmit={(event) => {
        event.preventDefault();
        if (may_write && isCommentValid(state.comment)) void submit();
      }}
    >
      {is_new && <NameField edit={edit} />}
      {is_new && <NameWarning name={name} />}
      <Discarded edit={edit} />
      <Changed edit={edit} live={live} />
      {is_waiting && (
        <p class="warn" role="status">
          {waiting_text}
        </p>
      )}
      {!may_write && <Refusal is_new={is_new} />}
      <ContentField edit={edit} fixed={fixed} />
      {!fixed && (
        <footer class="bar">
          <button type="submit" class="primary" disabled={!can_save} title="Ctrl+S">
            {busy ? "Saving…" : is_checking ? "Checking…" : basis && !is_new ? "Save" : "Create"}
          </button>
          <Expiry edit={edit} />
          <CommentField typed={state.comment} onType={(comment) => edit.state.update({ comment })} />
          {edit.is_dirty && !is_new && <span class="badge warn">Not saved yet</span>}
          <Target scope="store" />
        </footer>
      )}
      {basis && bytes !== null && hasNewText(state) && <Changes edit={edit} old={basis.value} now={bytes} />}
      {question}
    </form>
  );
}
