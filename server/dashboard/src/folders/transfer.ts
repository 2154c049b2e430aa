// What one dialog for a copy or a rename has written, also in several attempts.
import type { PastChange } from "cairn-client/changes";
import { isSameValue } from "../base/bytes";
import { filterBy, openValue, place } from "../base/place";
import { cairn } from "../connection/connection";
import type { NamePair } from "../parts/last_change";
import { tell } from "../parts/toast";
import { choicesOf, folderOf, requestFor, type Choice, type Comparison } from "./comparison";
import { applyPlan, Unconfirmed, type ApplyOptions } from "./node_plan";

/** Shows the new name in place of the old one. */
export function follow({ source, target, is_folder }: NamePair): void {
  const { view, prefix, name } = place.get();
  if (view !== "values" && is_folder) return;
  if (is_folder && prefix.startsWith(source)) filterBy({ prefix: target + prefix.slice(source.length) });
  if (name === null || !(is_folder ? name.startsWith(source) : name === source)) return;
  if (view === "values" && !is_folder && !target.startsWith(prefix)) filterBy({ prefix: folderOf(target) });
  openValue(target + name.slice(source.length));
}

/** A write that got no response. */
interface Lost {
  /** It has all of these, or as a step some of them. */
  choices: readonly Choice[];
  is_step: boolean;
  target: string;
  /** An index before the write. */
  since: number;
}

/** Looks in the history for a write that has made these changes, and no others. */
async function findWrite({ choices, is_step, target, since }: Lost, signal: AbortSignal) {
  const planned = new Map(choices.flatMap(({ changes }) => changes).map((change) => [change.name, change]));
  const isPlanned = ({ name, type, value }: PastChange) => {
    const wanted = planned.get(name);
    return wanted?.type === type && (wanted.value === undefined || isSameValue(value, wanted.value));
  };
  const targets = new Set(choices.map(({ name }) => name));
  // A rename also writes a target that is equal.
  const isRewritten = ({ name }: PastChange) => !planned.has(name) && targets.has(name);
  let index: number | undefined;
  // The oldest one counts: any earlier change of its names would have made the write fail.
  for await (const change of cairn.changes({ prefix: target, since, signal })) {
    if (!change.expired && (isPlanned(change) || isRewritten(change))) index = change.index;
  }
  if (index === undefined) return undefined;
  const found = new Set<string>();
  for await (const change of cairn.changes({ since: index - 1, until: index, signal })) {
    if (change.expired || isRewritten(change)) continue;
    if (!isPlanned(change)) return undefined;
    found.add(change.name);
  }
  const written = choices.filter(({ changes }) => changes.every(({ name }) => found.has(name)));
  return written.length >= (is_step ? 1 : choices.length) ? { index, written } : undefined;
}

export class Transfer {
  readonly written: Choice[] = [];
  unconfirmed: Lost | undefined;
  private readonly indexes: number[] = [];

  /** `onProgress` gets the number of these choices that are written. */
  async write(comparison: Comparison, choices: readonly Choice[], options: Omit<ApplyOptions, "onWrite">, onProgress: (done: number) => void): Promise<void> {
    const left = new Map(choices.map((choice) => [choice.name, choice]));
    let since = comparison.preview.index ?? 0;
    const onWrite: ApplyOptions["onWrite"] = (changes, index) => {
      const written = [...choicesOf(changes).values()];
      for (const { name } of written) left.delete(name);
      since = index;
      this.confirm(written, index);
      onProgress(choices.length - left.size);
    };
    const seen = new Set(choices.flatMap(({ changes }) => changes.map(({ name }) => name)));
    try {
      await applyPlan(requestFor(comparison, choices), seen, { ...options, onWrite });
    } catch (error) {
      if (error instanceof Unconfirmed) this.unconfirmed = { choices: [...left.values()], is_step: options.in_steps, target: comparison.route.target, since };
      throw error;
    }
    this.unconfirmed = undefined;
  }

  private confirm(choices: readonly Choice[], index: number): void {
    this.written.push(...choices);
    this.indexes.push(index);
    // An earlier attempt at one of these names can no longer pass its conditions.
    const names = new Set(choices.map(({ name }) => name));
    if (this.unconfirmed?.choices.some(({ name }) => names.has(name))) this.unconfirmed = undefined;
  }

  /** Looks whether the transaction without a response was applied. If not, it stays unconfirmed, since it may still arrive. */
  async settle(signal: AbortSignal): Promise<readonly number[]> {
    const lost = this.unconfirmed;
    const found = lost && (await findWrite(lost, signal));
    if (found && this.unconfirmed === lost) this.confirm(found.written, found.index);
    return [...this.indexes];
  }

  /** Says `text`, and offers the undo. */
  tell(text: string, way_back?: NamePair): void {
    const settle = this.unconfirmed ? (signal: AbortSignal) => this.settle(signal) : undefined;
    tell(text, [...this.indexes], { way_back, settle });
  }
}
