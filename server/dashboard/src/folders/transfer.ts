// What one dialog for a copy or a rename has written, also in several attempts.
import { filterBy, openValue, place } from "../base/place";
import { cairn } from "../connection/connection";
import { mayBeApplied } from "../connection/leader";
import type { NamePair } from "../parts/last_change";
import { tell } from "../parts/toast";
import { BatchWriter } from "./batch_writer";
import { folderOf } from "./comparison";
import { isSameValue } from "./import_plan";
import { applyChoices, checkUnchanged, type Choice, type Preview } from "./node_plan";

/** Shows the new name in place of the old one. */
export function follow({ source, target, is_folder }: NamePair): void {
  const { view, prefix, name } = place.get();
  if (view !== "values" && is_folder) return;
  if (is_folder && prefix.startsWith(source)) filterBy({ prefix: target + prefix.slice(source.length) });
  if (name === null || !(is_folder ? name.startsWith(source) : name === source)) return;
  if (view === "values" && !is_folder && !target.startsWith(prefix)) filterBy({ prefix: folderOf(target) });
  openValue(target + name.slice(source.length));
}

/** Returns the index of the write after `since` that has made exactly the changes of these choices. */
async function findWrite(choices: readonly Choice[], since: number, signal: AbortSignal): Promise<number | undefined> {
  const planned = new Map(choices.flatMap(({ changes }) => changes).map((change) => [change.name, change]));
  const [first] = planned.keys();
  let index: number | undefined;
  // Any earlier change of that name would have made the write fail.
  for await (const change of cairn.changes({ prefix: first, since, signal })) if (change.name === first) index = change.index;
  if (index === undefined) return undefined;
  let found = 0;
  for await (const { name, type, value, expired } of cairn.changes({ since: index - 1, until: index, signal })) {
    if (expired) continue;
    const wanted = planned.get(name);
    if (wanted?.type !== type || (wanted.value !== undefined && !isSameValue(value, wanted.value))) return undefined;
    found += 1;
  }
  return found === planned.size ? index : undefined;
}

export class Transfer {
  readonly written: Choice[] = [];
  /** The choices of a transaction that got no response. */
  unconfirmed: Choice[] = [];
  private unconfirmed_since = 0;
  private readonly indexes: number[] = [];

  async write(preview: Preview, batches: Choice[][], comment: string | undefined, stop: AbortSignal, onProgress: (written: number) => void): Promise<void> {
    const send = async (choices: Choice[]) => {
      try {
        const outcome = await applyChoices(preview, choices, comment);
        if (outcome.index !== undefined) this.confirm(outcome.written, outcome.index);
        return outcome;
      } catch (error) {
        if (mayBeApplied(error)) [this.unconfirmed, this.unconfirmed_since] = [choices, preview.index ?? 0];
        throw error;
      }
    };
    await checkUnchanged(preview, batches.flat(), stop);
    await new BatchWriter({ send, stop, onProgress }).write(batches);
  }

  private confirm(choices: readonly Choice[], index: number): void {
    this.written.push(...choices);
    this.indexes.push(index);
    // An earlier attempt at one of these names can no longer pass its conditions.
    const names = new Set(choices.map(({ name }) => name));
    if (this.unconfirmed.some(({ name }) => names.has(name))) this.unconfirmed = [];
  }

  /** Looks whether the transaction without a response was applied. If not, it stays unconfirmed, since it may still arrive. */
  async settle(signal: AbortSignal): Promise<readonly number[]> {
    const choices = this.unconfirmed;
    const index = choices.length > 0 ? await findWrite(choices, this.unconfirmed_since, signal) : undefined;
    if (index !== undefined && this.unconfirmed === choices) this.confirm(choices, index);
    return [...this.indexes];
  }

  /** Says `text`, and offers the undo. */
  tell(text: string, way_back?: NamePair): void {
    const settle = this.unconfirmed.length > 0 ? (signal: AbortSignal) => this.settle(signal) : undefined;
    tell(text, [...this.indexes], { way_back, settle });
  }
}
