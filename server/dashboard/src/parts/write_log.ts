// What one dialog has written, also in several attempts. It counts the progress, explains a failure, and offers the undo.
import { CairnError } from "cairn-client/error";
import type { PlannedChange } from "cairn-client/plans";
import { count } from "../base/format";
import { problemText } from "../connection/api";
import { mayBeApplied } from "../connection/leader";
import { too_large_text } from "../connection/write_limits";
import type { NamePair } from "./last_change";
import { tell } from "./toast";
import { findWrite, type Intent } from "./lost_write";

/** The preview promised one transaction, so the person must agree to several. */
export class NeedsSteps extends Error {
  constructor(cause?: unknown) {
    super(too_large_text, { cause });
  }
}

/** A write that got no response, and may have been applied. */
class Unconfirmed extends CairnError {}

export type ShowProgress = (done: number, total: number) => void;

export interface WriteOptions {
  /** The person has agreed to several transactions. */
  in_steps: boolean;
  comment: string | undefined;
  /** Lets the current write end, so that the count is right. */
  stop: AbortSignal;
}

interface Written {
  index?: number;
  changes: readonly PlannedChange[];
}

/** One click on a dialog's action. */
export interface Attempt {
  /** Such as "The import into app/". */
  subject: string;
  /** The number of values that it writes. */
  total: number;
  /** Missing: it is one transaction. */
  show?: ShowProgress;
  /** Says what all attempts have written. */
  summary(): string;
  /** Says how far this attempt has come. `done` is such as "20", or "at least 20". */
  progress(done: string): string;
  /** How to go on after a failure that may have left a part written. */
  advice?: string;
  /** Default: "Nothing was written." */
  untouched?: string;
  /** After a failure, Undo goes on offering the earlier change. */
  keeps_offer?: boolean;
  /** Closes the dialog, and calls tell(). */
  finish(): void | Promise<void>;
}

export class WriteLog {
  /** The number of values that all attempts have written. */
  written = 0;
  readonly indexes: number[] = [];
  private lost: Intent | undefined;
  private found: number | undefined;
  private last: (Attempt & { written_before: number }) | undefined;

  /** `tally` gets the changes of each write, and returns the number of values that they count as. */
  constructor(private readonly tally = (changes: readonly PlannedChange[]) => changes.length) {}

  /** The number of values that the last attempt has written. */
  get done(): number {
    return this.written - (this.last?.written_before ?? 0);
  }

  /** `write` makes each request with send(). Errors are for the dialog to show. */
  async attempt(attempt: Attempt, write: () => Promise<void>): Promise<void> {
    this.last = { ...attempt, written_before: this.written };
    attempt.show?.(0, attempt.total);
    try {
      await write();
    } catch (error) {
      if (error instanceof NeedsSteps) throw error;
      const is_unsure = error instanceof Unconfirmed;
      const is_touched = this.done > 0 || is_unsure;
      if (is_touched) this.offerPart();
      const progress = this.done > 0 && attempt.progress(`${is_unsure ? "at least " : ""}${count(this.done)}`);
      const state = is_touched ? [progress, attempt.advice] : [attempt.untouched ?? "Nothing was written."];
      throw new Error([problemText(error), ...state].filter(Boolean).join(" "), { cause: error });
    }
    await attempt.finish();
  }

  /** Records the outcome of one request. Without an `index`, the request had nothing to write. */
  async send<Outcome extends Written>(intent: Intent, request: () => Promise<Outcome>): Promise<Outcome> {
    const outcome = await request().catch((error: unknown) => {
      if (!(error instanceof CairnError && mayBeApplied(error))) throw error;
      this.lost = { ...intent, since: Math.max(intent.since, this.indexes.at(-1) ?? 0) };
      throw new Unconfirmed(error.message, error);
    });
    if (outcome.index !== undefined) this.record(outcome.changes, outcome.index);
    this.last?.show?.(this.done, this.last.total);
    return outcome;
  }

  private record(changes: readonly PlannedChange[], index: number): void {
    this.written += this.tally(changes);
    this.indexes.push(index);
    // An earlier attempt at one of these names can no longer pass its conditions.
    const names = new Set(changes.map(({ name }) => name));
    if (this.lost?.changes.some(({ name }) => names.has(name))) this.lost = undefined;
  }

  /** Looks whether the write without a response was applied. If not, it stays unconfirmed, since it may still arrive. */
  private async settle(signal: AbortSignal): Promise<readonly number[]> {
    const { lost } = this;
    const found = lost && (await findWrite(lost, signal));
    if (found && this.lost === lost) {
      this.found = found.index;
      this.record(found.changes, found.index);
    }
    return [...this.indexes];
  }

  /** Call this before planning again. True: the last attempt was applied completely after all, and is finished now. */
  async recover(signal: AbortSignal): Promise<boolean> {
    const known = this.written;
    await this.settle(signal);
    if (!this.last || this.written === known) return false;
    const is_complete = this.done >= this.last.total;
    if (is_complete) await this.last.finish();
    else this.offerPart();
    return is_complete;
  }

  private offerPart(): void {
    if (this.last && !this.last.keeps_offer) this.tell(this.written > 0 ? this.last.summary() : "");
  }

  /** Says `text`, and offers to undo all attempts. */
  tell(text: string, way_back?: NamePair): void {
    const doubt = this.lost ? ` ${this.written > 0 ? "One more write" : this.last?.subject} is unconfirmed.` : "";
    const settle = this.lost && ((signal: AbortSignal) => this.settle(signal));
    tell(`${text}${doubt}`.trim(), [...this.indexes], { way_back, settle, found: this.found });
  }
}
