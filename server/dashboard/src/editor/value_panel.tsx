// The value that is open beside a list: to edit, with everything that its history has. One click restores an earlier version.
import type { ComponentChildren } from "preact";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { getRequest } from "cairn-client/requests";
import { toBytes, type Value } from "cairn-client/values";
import { sizeText, visibleName } from "../base/bytes";
import { serverNow } from "../connection/clock";
import { connection } from "../connection/connection";
import { Comment, CommentField, isCommentValid } from "../parts/comment";
import { copyAndTell } from "../parts/copy";
import { curlLine } from "../connection/curl";
import { Question } from "../parts/dialog";
import { Difference } from "./difference";
import { lazyView } from "../parts/lazy_view";
import { moment } from "../base/format";
import { useKey } from "../base/keys";
import { kubernetesKind } from "../base/kubernetes";
import { LeaseFacts } from "../leases/lease_facts";
import { Menu, type MenuItem } from "../parts/menu";
import { closeValue, openValue, useQuestionOnLeaving, type Place } from "../base/place";
import { mayWrite } from "../connection/rights";
import { credentialWord, useGrants } from "../connection/session";
import { SidePanel } from "../parts/side_panel";
import { useStore } from "../base/store";
import { tell } from "../parts/toast";
import { LockBadge, movedText } from "../parts/value_marks";
import { useRead } from "../parts/use_read";
import { RestoredExpiry } from "./restored_expiry";
import { readPast, restoreObstacle } from "./revival";
import { useKeptDraft } from "./kept_draft";
import { useRollOut } from "./roll_out";
import { ValueEdit } from "./value_edit";
import { useValueFeed } from "./value_feed";
import { downloadValue } from "./value_file";
import { keepFocusInValue, useValueFocus } from "./value_focus";
import { Discarded, ValueForm } from "./value_form";
import { Timeline, useVersions } from "./value_history";
import type { NamedVersion } from "./versions";

const Conflict = lazyView(async () => (await import("./dialogs")).Conflict);
const DeleteValue = lazyView(async () => (await import("./dialogs")).DeleteValue);
const ExpiryQuestion = lazyView(async () => (await import("./dialogs")).ExpiryQuestion);

/** Asks before what is typed is lost: by leaving for another place, or by closing. */
function useDraftGuard(edit: ValueEdit) {
  useKeptDraft(edit);
  const [leave, setLeave] = useState<{ go(): void } | null>(null);
  useStore(edit.state);
  // It may have been saved since this was drawn.
  useQuestionOnLeaving(edit.is_dirty, (go) => (edit.is_dirty ? setLeave({ go }) : go()));
  const close = () => (edit.is_dirty ? setLeave({ go: closeValue }) : closeValue());
  const discard = () => {
    // The editor offers the draft again when the value is next opened.
    if (edit.prefix === null) edit.revert();
    leave?.go();
  };
  const question = leave && (
    <Question title="Discard your changes?" action="Discard" onAct={discard} onKeep={() => setLeave(null)}>
      Your changes have not been saved.
    </Question>
  );
  return { close, question };
}

interface QuestionsProps {
  edit: ValueEdit;
  /** Closes the value, after a question if it has a draft. */
  onClose(): void;
}

function Clashes({ edit, onClose }: QuestionsProps) {
  const { clash, name, basis, bytes, ttl, drops_expiry, busy, unconfirmed } = useStore(edit.state);
  if (!clash) return null;
  const force = async () => {
    if (clash.wanted === "save") await edit.overwrite();
    else if (clash.theirs && (await edit.remove(clash.theirs))) closeValue();
  };
  const takeTheirs = () => {
    if (clash.theirs) return edit.takeTheirs(clash.theirs);
    edit.editOn();
    return onClose();
  };
  return (
    <Conflict
      {...clash}
      name={name}
      mine={bytes ?? basis?.value ?? ""}
      basis={basis}
      input={{ ttl, drops_expiry }}
      busy={busy}
      is_uncertain={unconfirmed !== null}
      onForce={() => void force()}
      onTakeTheirs={takeTheirs}
      onMerge={(draft) => clash.theirs && edit.takeMerged(clash.theirs, draft)}
      onReadAgain={() => void edit.readTheirs(clash.wanted)}
      onEditOn={() => edit.editOn()}
    />
  );
}

function Questions({ edit, onClose }: QuestionsProps) {
  const { asked } = useStore(edit.state);
  return (
    <>
      <Clashes edit={edit} onClose={onClose} />
      {asked && <ExpiryQuestion {...asked} />}
    </>
  );
}

function submit(): void {
  document.querySelector<HTMLFormElement>("form.editor")?.requestSubmit();
}

/** A value that isn't there yet. */
function NewValue({ prefix }: { prefix: string }) {
  const edit = useMemo(() => new ValueEdit(prefix, null, prefix), []);
  const { close, question } = useDraftGuard(edit);
  const form = useRef<HTMLDivElement>(null);
  useKey("Control+s", submit);
  useEffect(() => form.current?.querySelector("input")?.focus(), []);
  return (
    <SidePanel title="Create value" onClose={close}>
      <div class="panel-body" ref={form}>
        <ValueForm edit={edit} live={null} onSaved={openValue} />
      </div>
      <Questions edit={edit} onClose={close} />
      {question}
    </SidePanel>
  );
}

interface VersionProps {
  version: NamedVersion;
  live: Value | null;
  /** Why nothing can be restored; null: it can. */
  fixed: string | null;
  edit: ValueEdit;
}

/** Of a deletion, what it took away: that is what one wants back. */
function sourceOf(version: NamedVersion): NamedVersion | undefined {
  return version.value === null ? version.before : version;
}

/** What a version changed, or what restoring it would change. */
function VersionView({ version, live, fixed: barred, edit }: VersionProps) {
  const [with_now, setWithNow] = useState(false);
  const { name, busy, note, comment } = useStore(edit.state);
  const source = sourceOf(version);
  const restored = source?.value ?? null;
  const is_current = live?.index === version.index;
  const fixed = barred ?? (source ? restoreObstacle(source, live) : null);
  const is_offered = restored !== null && !is_current && !fixed;
  const past = useRead(is_offered, async () => (source && is_offered ? readPast(source) : null));
  const restore = async () => {
    if (source && restored !== null && (await edit.restore(restored, source, live))) openValue(name);
    keepFocusInValue(name);
  };
  return (
    <div class="version">
      {!live && <Discarded edit={edit} />}
      <p class="note">
        <b>{movedText(version) || version.kind}</b> {moment(version.time, serverNow())}
        {version.by && ` by ${version.by}`} · index {version.index}
        {version.name !== name && ` · as ${visibleName(version.name)}`} {source?.lock && <LockBadge />}{" "}
        <Comment text={version.comment} />
      </p>
      <div class="bar">
        <span class="choice" role="group" aria-label="Compare with">
          <button type="button" aria-pressed={!with_now} onClick={() => setWithNow(false)}>
            What changed
          </button>
          <button type="button" aria-pressed={with_now} disabled={is_current} onClick={() => setWithNow(true)}>
            Compared with now
          </button>
        </span>
        <span class="spacer" />
        {restored !== null && !is_current && (
          <button
            type="button"
            class="primary"
            title={fixed ?? undefined}
            disabled={busy || fixed !== null || past.result === undefined || !isCommentValid(comment)}
            onClick={() => void restore()}
          >
            Restore
          </button>
        )}
      </div>
      {is_offered && <RestoredExpiry past={past} live={live} />}
      {is_offered && <CommentField typed={comment} onType={(text) => edit.state.update({ comment: text })} />}
      {fixed && !is_current && <p class="note">{fixed}</p>}
      {note?.bad && (
        <p class="bad" role="status">
          {note.text}
        </p>
      )}
      {with_now && !is_current ? (
        <Difference old={live?.value ?? null} now={restored} />
      ) : (
        <Difference old={version.before?.value ?? null} now={version.value} />
      )}
    </div>
  );
}

function Facts({ value, comment }: { value: Value; comment: string | undefined }) {
  const size = useMemo(() => toBytes(value.value).length, [value]);
  const kind = kubernetesKind(value.value);
  return (
    <p class="facts">
      <span>index {value.index}</span>
      <span>{sizeText(size)}</span>
      {kind && <span>{kind}</span>}
      {value.lock && <LockBadge />}
      <LeaseFacts value={value} />
      <Comment text={comment} />
    </p>
  );
}

function Name({ name }: { name: string }) {
  const folder = name.slice(0, name.lastIndexOf("/") + 1);
  return (
    <span class="value-title">
      <span class="folder cut">{visibleName(folder)}</span>
      <span class="cut">{visibleName(name.slice(folder.length))}</span>
    </span>
  );
}

interface OpenProps {
  name: string;
  version: number | null;
  /** It was opened with the keyboard, which is for its text then. */
  takes_focus: boolean;
  /** A hook for the menu items that a higher layer provides, and their dialog. */
  useActions: (name: string, exists: boolean, may_change: boolean) => { items: MenuItem[]; dialog: ComponentChildren };
}

function OpenValue({ name, version: wanted, takes_focus, useActions, live, failure }: OpenProps & { live: Value | null; failure: string }) {
  const edit = useMemo(() => new ValueEdit(name, live), []);
  useValueFocus(name, takes_focus);
  const { basis, busy, clash } = useStore(edit.state);
  const { base } = useStore(connection);
  const { close, question } = useDraftGuard(edit);
  const history = useVersions(name, live?.index ?? 0);
  const [deleting, setDeleting] = useState<Value | null>(null);
  useEffect(() => {
    if (live && !deleting) edit.follow(live);
  }, [live, deleting, busy, clash]);
  const may_write = mayWrite(useGrants(), name);
  useKey("Control+s", submit);
  const newest = history.versions[0];
  // Of a value that is gone one wants to see what it was.
  const shown = wanted ?? (!live && !edit.is_dirty && newest ? newest.index : null);
  const version = history.versions.find(({ index }) => index === shown);
  const fixed = !may_write ? `Your ${credentialWord()} can't change this value.` : edit.is_dirty ? "Save your changes first." : null;
  const copyPut = () => {
    const request = edit.saveRequest();
    if (request) void copyAndTell(curlLine(base, request));
    else tell("Nothing was copied: the text is not valid hex.");
  };
  const content = (version ? sourceOf(version) : live)?.value ?? null;
  const more = useActions(name, live !== null, fixed === null);
  const roll_out = useRollOut(live, fixed !== null);
  const actions = [
    ...roll_out.items,
    { label: "Copy name", onSelect: () => void copyAndTell(name) },
    { label: "Copy GET as curl", onSelect: () => void copyAndTell(curlLine(base, getRequest(name))) },
    { label: "Copy PUT as curl", onSelect: copyPut },
    {
      label: version ? "Download this version" : "Download",
      disabled: content === null,
      onSelect: () => content !== null && downloadValue(name, content),
    },
    ...more.items,
    { label: "Delete…", danger: true, disabled: !may_write || !live, onSelect: () => setDeleting(basis) },
  ];
  return (
    <SidePanel
      title={visibleName(name)}
      heading={<Name name={name} />}
      actions={<Menu label="Actions for this value" items={actions} />}
      onClose={close}
    >
      {live && <Facts value={live} comment={history.versions.find(({ index }) => index === live.index)?.comment} />}
      {failure && (
        <p class="warn" role="status">
          {failure} What you see may be out of date.
        </p>
      )}
      <div class="panel-body beside" tabIndex={-1}>
        {version ? (
          <VersionView key={version.index} {...{ history, version, live, fixed, edit }} />
        ) : shown !== null && history.loading ? (
          <p class="note">Loading…</p>
        ) : (
          <div>
            {shown !== null && !history.failure && <p class="note">Version {shown} is no longer kept.</p>}
            <ValueForm edit={edit} live={live} onSaved={() => {}} />
          </div>
        )}
        <Timeline
          name={name}
          history={history}
          shown={version ? version.index : null}
          exists={live !== null}
          has_draft={edit.is_dirty}
          onShow={(index) => openValue(name, index)}
        />
      </div>
      <Questions edit={edit} onClose={close} />
      {question}
      {more.dialog}
      {roll_out.dialog}
      {deleting && (
        <DeleteValue
          value={deleting}
          base={base}
          onClose={() => setDeleting(null)}
          onGone={closeValue}
          onConflict={async (comment) => {
            edit.state.update({ comment });
            await edit.readTheirs("delete");
            setDeleting(null);
          }}
        />
      )}
    </SidePanel>
  );
}

function LoadValue(props: OpenProps) {
  const { value, failure } = useValueFeed(props.name);
  if (value !== undefined) return <OpenValue {...props} live={value} failure={failure} />;
  return <NoValue name={props.name} problem={failure} />;
}

function NoValue({ name, problem }: { name: string; problem: string }) {
  return (
    <SidePanel title={visibleName(name)} onClose={closeValue}>
      <p class={problem ? "panel-body bad" : "panel-body note"} role="status">
        {problem || "Loading…"}
      </p>
    </SidePanel>
  );
}

/** Nothing where nothing is open. */
export function ValuePanel({ place, ...rest }: { place: Place } & Pick<OpenProps, "takes_focus" | "useActions">) {
  const { prefix, name, version } = place;
  if (name === null) return null;
  if (name === "") return <NewValue prefix={prefix} />;
  return <LoadValue key={name} name={name} version={version} {...rest} />;
}
