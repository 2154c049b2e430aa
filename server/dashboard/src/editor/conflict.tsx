// Somebody else was faster: both versions side by side, their merge if there is one, and the person chooses.
import { useEffect, useLayoutEffect, useMemo, useRef } from "preact/hooks";
import type { Bytes, Value } from "cairn-client/values";
import { visibleName } from "../base/bytes";
import { Dialog } from "../parts/dialog";
import { Countdown } from "../parts/countdown";
import { EndsWith } from "../parts/ends_with";
import { expiryOptions, type ExpiryInput } from "./expiry";
import { changedParts, diffLines, lineCount, type Stretch } from "../base/line_diff";
import { counted } from "../base/format";
import { mergeTexts } from "../base/merge";
import { Difference, shownPair } from "./difference";
import { bytesOfDraft, draftOf, lineEndsOf, sameBytes, type Draft } from "./value_text";
import { Author } from "./value_history";

export interface Clash {
  /** What was refused. */
  wanted: "save" | "delete";
  /** What is there now; null: nothing. */
  theirs: Value | null;
  /** Why nobody knows what is there now; null: it was read. */
  unread: string | null;
  /** The dialog showed an earlier version, and then the value changed again. */
  is_repeated?: boolean;
}

interface Props extends Clash {
  name: string;
  mine: Bytes;
  /** What the edit began with. */
  basis: Value | null;
  /** What is typed for this save. */
  input: ExpiryInput;
  busy: boolean;
  /** An earlier save may have been applied. */
  is_uncertain: boolean;
  /** Replaces or deletes the version that is shown. */
  onForce(): void;
  onTakeTheirs(): void;
  /** Goes on editing with this draft, from the current version. */
  onMerge(draft: Draft): void;
  onReadAgain(): void;
  /** Back to the editor, which changes nothing: what Escape means as well. The next save asks again. */
  onEditOn(): void;
}

function forceText(wanted: Clash["wanted"], theirs: Value | null): string {
  if (wanted === "delete") return "Delete current version";
  return theirs ? "Overwrite with your version" : "Create again from your version";
}

function currentText(basis: Value | null, theirs: Value | null): string {
  if (!theirs) return "The value was deleted or has expired.";
  return basis
    ? `You started from index ${basis.index}; the current index is ${theirs.index}.`
    : `A value with this name already exists; its index is ${theirs.index}.`;
}

/** One of two versions. A reader of the screen is told where differences begin and end (style.css). */
export function Side({ stretches, side }: { stretches: Stretch[]; side: "one" | "other" }) {
  const text = (stretch: Stretch) => {
    if (stretch.same) return stretch[side];
    const parts = changedParts(stretch[side], stretch[side === "one" ? "other" : "one"]);
    return <mark class="differs">{parts.map((part) => (part.changed ? <b>{part.text}</b> : part.text))}</mark>;
  };
  return <pre tabIndex={0}>{stretches.map(text)}</pre>;
}

function marksText(stretches: Stretch[], is_same: boolean): string {
  const lines = (side: "one" | "other") =>
    stretches.reduce((sum, stretch) => sum + (stretch.same ? 0 : lineCount(stretch[side])), 0);
  const [theirs, yours] = [lines("one"), lines("other")];
  if (theirs + yours === 0) return is_same ? " The versions are identical." : " The bytes differ in a way that can't be shown.";
  return ` Different lines are highlighted: ${theirs} in the current version, ${yours} in yours.`;
}

/** What differs may be far below what both begin with. */
function showFirstDifference(sides: Element | null): void {
  for (const box of sides?.querySelectorAll("pre") ?? []) {
    const first = box.querySelector<HTMLElement>(".differs");
    if (first) box.scrollTop = first.offsetTop - box.clientHeight / 3;
  }
}

/** How the current version ends, and what overwriting makes of that. `input` is null for a deletion. */
function Ending({ theirs, input }: { theirs: Value; input: ExpiryInput | null }) {
  const after = input && expiryOptions(theirs, input);
  const deadline = after?.keepExpiry ? "still expires then" : after?.ttl ? `expires in ${after.ttl}` : "loses its TTL";
  return (
    <>
      {theirs.expire && (
        <p class="warn">
          The current version expires in <Countdown expire={theirs.expire} name={theirs.name} index={theirs.index} />.
          {after && ` If you overwrite it, it ${deadline}.`}
        </p>
      )}
      {theirs.lease && (
        <p class="warn">
          The current version is tied to the lease {visibleName(theirs.lease)}.
          {after && ` If you overwrite it, it ${after.keepExpiry || after.lease ? "stays tied" : "loses its lease"}.`}
        </p>
      )}
    </>
  );
}

interface Merge {
  draft: Draft;
  overlaps: number;
}

/** Null: one of the versions is no text, or they can't be merged. */
function mergeOf(basis: Bytes, mine: Bytes, theirs: Bytes): Merge | null {
  const [base, own, other] = [draftOf(basis), draftOf(mine), draftOf(theirs)];
  if (base.format !== "text" || own.format !== "text" || other.format !== "text") return null;
  const merged = mergeTexts(base.text, own.text, other.text);
  if (!merged) return null;
  // The encoding and the line ends come from the edit that changed them.
  const { encoding } = own.encoding === base.encoding ? other : own;
  const { source } = lineEndsOf(own.source) === lineEndsOf(base.source) ? other : own;
  return { draft: { format: "text", text: merged.text, encoding, source }, overlaps: merged.overlaps };
}

function MergePreview({ merge: { draft, overlaps }, theirs }: { merge: Merge; theirs: Value }) {
  const merged = useMemo(() => bytesOfDraft(draft), [draft]);
  return (
    <figure class="merge">
      <figcaption>
        {overlaps === 0
          ? "The merged text has both edits. It changes this in the current version:"
          : `The edits overlap in ${counted(overlaps, "place")}. There, the merged text has both versions, and you choose in the editor:`}
      </figcaption>
      <Difference old={theirs.value} now={merged} brief />
    </figure>
  );
}

/** The green button never loses anything. */
function Choices(props: Props & { merge: Merge | null }) {
  const { theirs, unread, wanted, busy, merge } = props;
  const footer = useRef<HTMLElement>(null);
  // The dialog can open while the refused save still disables its buttons.
  useLayoutEffect(() => footer.current?.querySelector<HTMLElement>("[autofocus]")?.focus(), [busy]);
  return (
    <footer class="dialog-foot" ref={footer}>
      {unread === null && (wanted === "save" || theirs) && (
        // The second half of a double click would act on a newer version that has only just appeared.
        <button type="button" class="danger" disabled={busy} onClick={({ detail }) => detail > 1 || props.onForce()}>
          {busy ? "Working…" : forceText(wanted, theirs)}
        </button>
      )}
      <button type="button" disabled={busy} onClick={unread === null ? props.onTakeTheirs : props.onReadAgain}>
        {unread !== null ? "Retry" : theirs ? "Use current version" : "Leave deleted"}
      </button>
      <button type="button" class={merge ? "" : "primary"} autofocus={!merge} disabled={busy} onClick={props.onEditOn}>
        Back to editor
      </button>
      {merge && (
        <button type="button" class="primary" autofocus disabled={busy} onClick={() => props.onMerge(merge.draft)}>
          Use merged text
        </button>
      )}
    </footer>
  );
}

export function Conflict(props: Props) {
  const { name, mine, basis, theirs, unread, wanted, input } = props;
  const merge = useMemo(() => (wanted === "save" && basis && theirs ? mergeOf(basis.value, mine, theirs.value) : null), [wanted, basis, mine, theirs]);
  // Nothing differs from what isn't there.
  const stretches = useMemo(() => diffLines(...shownPair(theirs ? theirs.value : mine, mine)), [theirs, mine]);
  const sides = useRef<HTMLDivElement>(null);
  const look = () => showFirstDifference(sides.current);
  useEffect(look, [stretches]);
  const not_saved = props.is_uncertain ? "Your earlier attempt may have been applied; this one was not." : "Your changes were not saved.";
  const nothing_done = wanted === "delete" ? "The value was not deleted." : not_saved;
  return (
    <Dialog title={`Conflict: ${visibleName(name)} has changed`} wide onClose={props.onEditOn} onShown={look}>
      {props.is_repeated && (
        <p class="warn" role="alert">
          It has changed again while this dialog was open. Check the current version, and choose again.
        </p>
      )}
      {unread !== null ? (
        <p class="bad" role="status">
          {nothing_done} The current version could not be read. {unread}
        </p>
      ) : (
        <p>
          {nothing_done} {currentText(basis, theirs)} <Author name={name} index={theirs?.index ?? 0} />
          {theirs ? marksText(stretches, sameBytes(theirs.value, mine)) : ""}
        </p>
      )}
      {theirs && <Ending theirs={theirs} input={wanted === "save" ? input : null} />}
      {theirs && wanted === "delete" && <EndsWith names={[name]} />}
      <div class={merge ? "sides with-merge" : "sides"} ref={sides}>
        <figure>
          <figcaption>
            Current version{unread !== null ? ": unknown" : theirs ? `, index ${theirs.index}` : ": deleted"}
          </figcaption>
          {theirs ? <Side stretches={stretches} side="one" /> : <pre tabIndex={0} />}
        </figure>
        <figure>
          <figcaption>{wanted === "delete" ? "Your version" : "Your version, not saved"}</figcaption>
          <Side stretches={stretches} side="other" />
        </figure>
      </div>
      {merge && theirs && <MergePreview merge={merge} theirs={theirs} />}
      <Choices {...props} merge={merge} />
    </Dialog>
  );
}
