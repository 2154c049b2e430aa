// An edit of one value: what is typed, what it began with, and what becomes of it when it is saved.
//
// Saving is compare-and-set against the version that the edit began with. Until something is typed, that is always the
// current one.
import { hasStatus } from "cairn-client/error";
import { setRequest, type Request, type SetOptions } from "cairn-client/requests";
import { expiryOf, toBytes, type Bytes, type Expiry, type Value } from "cairn-client/values";
import { sizeText } from "../base/bytes";
import { problemText } from "../connection/api";
import type { Clash } from "./conflict";
import { cairn } from "../connection/connection";
import { mayBeApplied, withLeader } from "../connection/leader";
import { asSetting, expiryOptions, no_input, type ExpiryInput } from "./expiry";
import type { AskedExpiry } from "./expiry_question";
import { applyRevert, endingOptions, leaseExists, planPut, planRevert, readLastVersion, readPast } from "./revival";
import { refuseLease, was_lock_text, type Revert } from "./revival";
import type { NamedVersion } from "./versions";
import { Store } from "../base/store";
import { bytesOfDraft, draftOf, empty_draft, sameBytes, textDraft, type Draft } from "./value_text";
import { sentComment } from "../parts/comment";
import { deleteValue, writeWithUndo } from "./own_write";

export interface EditState extends ExpiryInput {
  name: string;
  /** The version that the edit began with; null: there was none. */
  basis: Value | null;
  /** The basis is from a cluster that was replaced: its index means nothing any more. */
  is_foreign: boolean;
  draft: Draft;
  /** Null: the draft isn't what its format says. */
  bytes: Bytes | null;
  /** For the next write, as it was typed. */
  comment: string;
  busy: boolean;
  /** What a save sent that may or may not have been applied; null: there is none. */
  unconfirmed: Bytes | null;
  note: { text: string; bad: boolean } | null;
  clash: Clash | null;
  asked: AskedExpiry | null;
  /** The edits that Revert, Discard or "Use current version" have dropped since the last save, the latest first. */
  discarded: readonly Discarded[];
}

type Discarded = Pick<EditState, "name" | "basis" | "is_foreign" | "draft" | "comment" | keyof ExpiryInput>;

const discarded_max = 5;
const kept_names_max = 20;

/** By name, the discarded edits that outlast their editor. They may hold secrets, so they are only in memory. */
const kept = new Map<string, { discarded: readonly Discarded[]; seen: Value | null }>();

/** Only if nobody has changed the value since `against`, or created it. */
function conditionOf(against: Value | null): SetOptions {
  return against ? { index: against.index } : { create: true };
}

/** Whether one cluster can have had both, in this order. */
function canFollow(earlier: Value, later: Value): boolean {
  return earlier.index < later.index || (earlier.index === later.index && sameBytes(earlier.value, later.value));
}

const default_value_bytes_max = 1 << 20;

/** Goes before the error of a save that may be due to the size. Sending too much can time out before the node refuses. */
function sizeRemark(error: unknown, value: Bytes): string {
  const size = toBytes(value).length;
  if (hasStatus(error, 413)) return `This value has ${sizeText(size)} (${size} bytes). `;
  return hasStatus(error, 0) && size > default_value_bytes_max ? `This value has ${sizeText(size)}; the default limit is 1 MiB. ` : "";
}

export function hasNewText({ draft, bytes, basis }: EditState): boolean {
  if (!basis) return draft.format === "large" || draft.text !== "";
  return bytes === null || !sameBytes(bytes, basis.value);
}

export class ValueEdit {
  readonly state: Store<EditState>;
  /** The draft that the last merge gave. */
  merged: Draft | null = null;
  private is_created = false;
  /** The last version that follow() got. */
  private seen: Value | null = null;

  /** `prefix`: what a new name begins with; null: the value has its name. */
  constructor(
    name: string,
    loaded: Value | null,
    readonly prefix: string | null = null,
  ) {
    const draft = loaded ? draftOf(loaded.value) : empty_draft;
    const earlier = prefix === null ? kept.get(name) : undefined;
    this.seen = earlier?.seen ?? null;
    this.state = new Store<EditState>({
      name,
      basis: loaded,
      is_foreign: false,
      draft,
      bytes: bytesOfDraft(draft),
      ...no_input,
      comment: "",
      busy: false,
      unconfirmed: null,
      note: null,
      clash: null,
      asked: null,
      discarded: earlier?.discarded ?? [],
    });
  }

  /** Whether something would be lost. */
  get is_dirty(): boolean {
    const state = this.state.get();
    const is_renamed = this.prefix !== null && state.name !== this.prefix && !this.is_created;
    return hasNewText(state) || state.ttl !== "" || state.drops_expiry || is_renamed;
  }

  /** The text that the edit began with, as a text field holds it; empty: there was none. */
  get text_before(): string {
    return textDraft(this.state.get().basis?.value ?? "")?.text ?? "";
  }

  setDraft(draft: Draft): void {
    this.state.update({ draft, bytes: bytesOfDraft(draft) });
  }

  /** Replaces what is in the text field. */
  type(text: string): void {
    const { draft } = this.state.get();
    if (draft.format !== "large") this.setDraft({ ...draft, text });
    this.state.update({ note: null });
  }

  /** Drops what was typed or uploaded. */
  revert(): void {
    this.keepDiscarded();
    this.setDraft(draftOf(this.state.get().basis?.value ?? ""));
    this.state.update({ ...no_input, comment: "", note: null });
    // The basis may be outdated, and the outdated basis of a returned draft has no content.
    if (this.seen) this.follow(this.seen);
  }

  /** Empty if nothing would be lost. */
  private unsaved(): Discarded[] {
    const { name, basis, is_foreign, draft, comment, ttl, drops_expiry } = this.state.get();
    return this.is_dirty ? [{ name, basis, is_foreign, draft, comment, ttl, drops_expiry }] : [];
  }

  private setDiscarded(discarded: readonly Discarded[]): void {
    this.state.update({ discarded });
    const { name } = this.state.get();
    const own = discarded.filter((edit) => edit.name === name);
    kept.delete(name);
    if (own.length > 0) kept.set(name, { discarded: own, seen: this.seen });
    for (const oldest of [...kept.keys()].slice(0, -kept_names_max)) kept.delete(oldest);
  }

  private keepDiscarded(): void {
    this.setDiscarded([...this.unsaved(), ...this.state.get().discarded].slice(0, discarded_max));
  }

  /**
   * The draft gets its own basis back, so that saving it overwrites no later version unasked. What was typed since then
   * becomes the last of the discarded edits.
   */
  restoreDiscarded(): void {
    const [latest, ...others] = this.state.get().discarded;
    if (!latest) return;
    const replaced = this.unsaved();
    this.state.update({ ...latest, bytes: bytesOfDraft(latest.draft), note: null });
    this.setDiscarded([...others, ...replaced]);
  }

  forgetDiscarded(): void {
    this.setDiscarded([]);
  }

  /** The value as it is now: an edit in which nothing is typed goes along. */
  follow(value: Value): void {
    const is_replaced = this.seen !== null && !canFollow(this.seen, value);
    this.seen = value;
    if (is_replaced) {
      this.state.update({ is_foreign: true });
      this.setDiscarded(this.state.get().discarded.map((edit) => ({ ...edit, is_foreign: true })));
    }
    const { basis, is_foreign, busy, clash } = this.state.get();
    if (basis?.index === value.index && !is_foreign) return this.state.update({ basis: value });
    if (!busy && !clash && this.confirm(value)) return;
    // After a save, the stream can be behind.
    const is_newer = !basis || is_foreign || basis.index < value.index;
    if (is_newer && !busy && !clash && !this.is_dirty) this.beginWith(value);
  }

  /** Whether `value` is what an unconfirmed save has sent. The edit then goes on from there. */
  private confirm(value: Value): boolean {
    const { unconfirmed, basis } = this.state.get();
    if (unconfirmed === null || value.index <= (basis?.index ?? 0) || !sameBytes(unconfirmed, value.value)) return false;
    // It was a restore.
    if (!hasNewText(this.state.get())) this.show(value.value);
    const note = { text: `Your earlier save was applied. The index is now ${value.index}.`, bad: false };
    this.state.update({ basis: value, comment: "", unconfirmed: null, clash: null, note });
    return true;
  }

  private beginWith(value: Value): void {
    this.show(value.value);
    // A message of success names the index of the version before.
    const { note } = this.state.get();
    this.state.update({ basis: value, is_foreign: false, ...no_input, note: note?.bad ? note : null });
  }

  private show(value: Bytes): void {
    const { draft, bytes } = this.state.get();
    // Only if the person has chosen digits, not if the value needed them.
    const prefers_hex = draft.format === "hex" && bytes !== null && draftOf(bytes).format === "text";
    this.setDraft(draftOf(value, prefers_hex));
  }

  /** Null while the text isn't what its format says. */
  saveRequest(): Request | null {
    const state = this.state.get();
    const { name, basis, bytes: value } = state;
    const options = asSetting({ ...expiryOptions(basis, state), ...conditionOf(basis) });
    return value === null ? null : setRequest(name, value, { ...options, comment: sentComment(state.comment) });
  }

  /** Whether it was saved. */
  save(): Promise<boolean> {
    const state = this.state.get();
    const { basis, bytes, is_foreign } = state;
    return this.write(bytes, async () => {
      if (!is_foreign) return { ...expiryOptions(basis, state), ...conditionOf(basis) };
      await this.readTheirs("save");
      return null;
    });
  }

  /** Replaces only the version that the conflict shows. */
  overwrite(): Promise<boolean> {
    const state = this.state.get();
    const theirs = state.clash?.theirs;
    return this.write(state.bytes, async () => (theirs ? { ...expiryOptions(theirs, state), ...conditionOf(theirs) } : this.recreation()));
  }

  /** Writes `version`, which has this content, unless the value has changed since `current`. */
  async restore(value: Bytes, version: NamedVersion, current: Value | null): Promise<boolean> {
    const is_saved = await this.write(value, () => this.planRestore(version, current));
    if (is_saved || this.state.get().clash) this.show(value);
    return is_saved;
  }

  private async planRestore(version: NamedVersion, current: Value | null): Promise<SetOptions | Revert | null> {
    const planned = await (version.name === this.state.get().name ? planRevert(version, current) : planPut(version));
    if (planned === "changed") return this.readTheirs("save").then(() => null);
    if (planned && "request" in planned) return planned;
    if (current) await refuseLease(current.name);
    const ending = planned ?? (current ? { keepExpiry: true } : await this.askExpiry(version.lease ? version : null));
    return ending && { ...ending, type: version.type, ...conditionOf(current) };
  }

  /** For typed text whose value is gone, and its expiry with it. Null: the person has cancelled. */
  private async recreation(): Promise<SetOptions | null> {
    const { name, basis, ttl, drops_expiry } = this.state.get();
    const as_entered = { ttl: ttl || undefined, create: true };
    if (this.prefix !== null) return as_entered;
    const last = await readLastVersion(name);
    if ((last ?? basis)?.lock) throw new Error(was_lock_text);
    if (drops_expiry) return as_entered;
    const past = last && (last.end?.expired ? "expired" : await readPast(last));
    const known = typeof past === "object" ? past : null;
    const old = known && (await endingOptions(ttl ? { lease: known.lease } : known));
    if (old) return { ...old, ttl: ttl || old.ttl, create: true };
    if (ttl && past === "expired" && !last?.lease) return as_entered;
    const had = known ?? (last?.lease || past === "expired" ? { lease: last?.lease } : null);
    const expiry = await this.askExpiry(had);
    return expiry && { ...expiry, create: true };
  }

  private async askExpiry(had: Expiry | null): Promise<SetOptions | null> {
    const lease = had?.lease !== undefined && (await leaseExists(had.lease)) ? had.lease : undefined;
    const about = { had, lease, ttl: this.state.get().ttl };
    const options = await new Promise<SetOptions | null>((answer) => this.state.update({ asked: { ...about, answer } }));
    this.state.update({ asked: null });
    return options;
  }

  /** `plan` gives the options of a put, or a revert; null: nothing is written. */
  private async write(value: Bytes | null, plan: () => Promise<SetOptions | Revert | null>): Promise<boolean> {
    const { name, busy, unconfirmed } = this.state.get();
    // The field begins with the folder, which is a valid name but rarely the intended one.
    const is_unnamed = name === "" || name === this.prefix;
    if (is_unnamed) this.state.update({ note: { text: "Enter a name.", bad: true } });
    if (is_unnamed || busy || value === null) return false;
    this.state.update({ busy: true, note: null });
    try {
      return await withLeader(async () => {
        const options = await plan();
        if (options) await this.send(value, options);
        return options !== null;
      }, unconfirmed !== null);
    } catch (error) {
      if (mayBeApplied(error)) this.state.update({ unconfirmed: value });
      await this.explain(error, "save", sizeRemark(error, value));
      const theirs = this.state.get().clash?.theirs;
      // The conflict may be with this edit's own earlier attempt.
      if (!theirs || !sameBytes(theirs.value, value) || !this.confirm(theirs)) return false;
      this.is_created = true;
      return true;
    } finally {
      this.state.update({ busy: false });
    }
  }

  private async send(value: Bytes, how: SetOptions | Revert): Promise<void> {
    const { name, basis, clash, bytes, comment: typed } = this.state.get();
    const before = clash ? clash.theirs : basis;
    const comment = sentComment(typed);
    const is_revert = "request" in how;
    const was_lock = !is_revert && !how.create && before?.lock;
    // Nobody holds a lock that a person has made permanent, but plans would skip it for good.
    const lock = was_lock && Boolean(how.keepExpiry || how.ttl || how.lease);
    const mark = was_lock && !lock ? { lock: false } : {};
    const text = is_revert ? "Version restored." : how.create ? "Value created." : "Value changed.";
    const replaces = typeof how.index === "number" ? how.index : undefined;
    const index = await writeWithUndo({ name, value, replaces, comment }, text, async () =>
      is_revert ? applyRevert(how, comment) : (await cairn.set(name, value, { ...asSetting(how), ...mark, comment })).index,
    );
    // The stream brings the new deadline.
    const expiry = is_revert ? how.expiry : how.keepExpiry ? (before ?? {}) : { lease: how.lease };
    const saved = { name, value, index, lock, ...expiryOf(expiry) };
    const is_edited_since = this.state.get().bytes !== bytes;
    const note = is_edited_since ? null : { text: `Saved. The index is now ${index}.`, bad: false };
    this.state.update({ basis: saved, is_foreign: false, ...no_input, comment: "", unconfirmed: null, clash: null, note });
    this.forgetDiscarded();
    this.is_created = true;
  }

  /** Deletes only `theirs`. Returns whether it was deleted. */
  async remove(theirs: Value): Promise<boolean> {
    this.state.update({ busy: true });
    try {
      await withLeader(() => deleteValue(theirs.name, theirs.index, sentComment(this.state.get().comment)));
      return true;
    } catch (error) {
      await this.explain(error, "delete");
      return false;
    } finally {
      this.state.update({ busy: false });
    }
  }

  private async explain(error: unknown, wanted: Clash["wanted"], preface = ""): Promise<void> {
    if (hasStatus(error, 412)) return this.readTheirs(wanted);
    // The editor tells it.
    if (this.state.get().clash) this.editOn();
    return this.state.update({ note: { text: preface + problemText(error), bad: true } });
  }

  async readTheirs(wanted: Clash["wanted"]): Promise<void> {
    const { name, clash } = this.state.get();
    try {
      this.state.update({ clash: { wanted, theirs: await cairn.get(name), unread: null, is_repeated: clash?.unread === null } });
    } catch (error) {
      this.state.update({ clash: { wanted, theirs: null, unread: problemText(error) } });
    }
  }

  /** Back to the text. It keeps its basis, so that the next save meets the same conflict. */
  editOn(): void {
    this.state.update({ clash: null });
  }

  /** `draft` has both edits. Saving it is compare-and-set against `theirs`. */
  takeMerged(theirs: Value, draft: Draft): void {
    this.merged = draft;
    this.state.update({ basis: theirs, is_foreign: false, draft, bytes: bytesOfDraft(draft), unconfirmed: null, clash: null, note: null });
  }

  takeTheirs(theirs: Value): void {
    this.keepDiscarded();
    this.beginWith(theirs);
    this.state.update({ comment: "", unconfirmed: null, clash: null, note: null });
  }
}
