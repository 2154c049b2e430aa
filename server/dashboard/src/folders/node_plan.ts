// Reads the node's plan for an undo, a revert, a copy or a rename, and has the node apply the chosen part of it.
import { changesPageOf, changesRequest } from "cairn-client/changes";
import { joinedPlan, planPages, sendPlan, type Indexes, type Plan, type PlanEntry, type PlannedChange, type PlanRequest } from "cairn-client/plans";
import type { Nodes } from "cairn-client/nodes";
import { visibleName } from "../base/bytes";
import { count } from "../base/format";
import { currentNodes } from "../connection/connection";
import { bodyBytesMax, isTooLarge, operationsMax } from "../connection/write_limits";
import { changedText, type Sent } from "./batch_writer";
import { nameBytes, storedBytes, valueBytes } from "./import_plan";
import { orderedBatches, splitAtLeastOnce, type Footprint } from "./transactions";

const held_entries_max = 50_000;
const held_bytes_max = 96 << 20;
/** About what an operation takes beside its name and its value. */
const operation_bytes = 32;

/** A dry run, and the request that gave it. */
export interface Preview extends Plan {
  request: PlanRequest;
}

/** Changes that can only be written together, such as both halves of a move. */
export interface Choice {
  name: string;
  changes: PlannedChange[];
}

const entriesOf = ({ changes, skipped, conflicts }: Plan): PlanEntry[] => [...skipped, ...conflicts, ...changes];

/** Returns the names that these writes have changed, or none if the page can't hold their plan. */
async function readChangedNames(nodes: Nodes, indexes: readonly Indexes[], signal: AbortSignal | undefined): Promise<string[]> {
  const names = new Set<string>();
  for (const index of indexes.map(Number)) {
    let after: string | undefined;
    do {
      const request = changesRequest({ since: index - 1, until: index }, { keys_only: "true", limit: 1000, after });
      const page = changesPageOf(await nodes.ask(request, "harmless", { signal }));
      for (const { name } of page.changes) names.add(name);
      if (names.size > held_entries_max) return [];
      after = page.next;
    } while (after !== undefined);
  }
  return [...names].sort();
}

/** A node holds all values of an undo at once. If they are too many for it, this asks for half of the names at a time. */
async function* dryRunPages(nodes: Nodes, request: PlanRequest): AsyncGenerator<Plan> {
  let has_pages = false;
  try {
    for await (const page of planPages(nodes, request)) {
      has_pages = true;
      yield page;
    }
  } catch (error) {
    if (has_pages || request.action !== "undo" || !isTooLarge(error)) throw error;
    const names = request.names ?? (await readChangedNames(nodes, request.indexes, request.signal));
    if (names.length <= 1) throw error;
    let { plannedAt } = request;
    // One name of a move selects both, so the first part can have names of the second.
    const seen = new Set<string>();
    const isNew = ({ name }: PlanEntry) => !seen.has(name);
    for (const half of splitAtLeastOnce([[...names]])) {
      const unseen = half.filter((name) => !seen.has(name));
      if (unseen.length === 0) continue;
      for await (const page of dryRunPages(nodes, { ...request, names: unseen, plannedAt })) {
        plannedAt ??= page.index;
        yield { ...page, changes: page.changes.filter(isNew), skipped: page.skipped.filter(isNew), conflicts: page.conflicts.filter(isNew) };
        for (const { name } of entriesOf(page)) seen.add(name);
      }
    }
  }
}

/** Returns null if the plan is too large for the page or for the node. */
export async function readPreview(request: PlanRequest, signal: AbortSignal): Promise<Preview | null> {
  const pages: Plan[] = [];
  let [entries, bytes] = [0, 0];
  try {
    for await (const page of dryRunPages(currentNodes(), { ...request, dryRun: true, signal })) {
      pages.push(page);
      for (const { name, value, previous } of entriesOf(page)) {
        entries += 1;
        bytes += name.length + (value?.length ?? 0) + (previous?.value.length ?? 0);
      }
      if (entries > held_entries_max || bytes > held_bytes_max) return null;
    }
  } catch (error) {
    if (isTooLarge(error)) return null;
    throw error;
  }
  const plan = joinedPlan(pages);
  // A moment such as "10m" would move.
  return { ...plan, request: request.action === "revert" ? { ...request, to: plan.to ?? request.to } : request };
}

/** Returns the choice for each name that selects a change. The target's name selects both halves of a rename. */
export function choicesOf({ changes }: Plan): Map<string, Choice> {
  const choices = new Map<string, Choice>();
  for (const change of changes) {
    const name = change.target ?? change.name;
    choices.set(name, { name, changes: [...(choices.get(name)?.changes ?? []), change] });
  }
  return choices;
}

/** Returns the choices of an undo or a revert. Moves that share a name, as in a folder that moved up, are one choice. */
export function restoreChoicesOf({ changes }: Plan): Choice[] {
  const left = new Map(changes.map((change) => [change.name, change]));
  const choices: Choice[] = [];
  for (const [name, first] of left) {
    const linked = [first];
    left.delete(name);
    for (const { movedFrom, movedTo } of linked) {
      for (const other of [movedFrom, movedTo]) {
        const half = other === undefined ? undefined : left.get(other);
        if (half && left.delete(half.name)) linked.push(half);
      }
    }
    choices.push({ name, changes: linked });
  }
  return choices;
}

export const changesOf = (choices: readonly Choice[]) => choices.flatMap(({ changes }) => changes);

export function footprintsOf({ changes }: Choice): Footprint[] {
  return changes.map(({ name, value, expire, previous }) => ({
    name,
    old_bytes: previous ? storedBytes(name, previous.value) : 0,
    new_bytes: value === undefined ? 0 : storedBytes(name, value),
    expire_ms: expire === undefined ? undefined : Date.parse(expire),
  }));
}

const sum = (numbers: number[]) => numbers.reduce((total, number) => total + number, 0);

// Each tick plans the transactions again, and measuring all values takes long.
const known_sizes = new WeakMap<Choice, Footprint & { sent: number }>();

function footprintOfChoice(choice: Choice): Footprint {
  const { name, changes } = choice;
  let sizes = known_sizes.get(choice);
  if (!sizes) {
    const parts = footprintsOf(choice);
    const sent = sum(changes.map((change) => operation_bytes + nameBytes(change.name) + valueBytes(change.value ?? "")));
    sizes = { name, sent, old_bytes: sum(parts.map(({ old_bytes }) => old_bytes)), new_bytes: sum(parts.map(({ new_bytes }) => new_bytes)) };
    known_sizes.set(choice, sizes);
  }
  return { ...sizes, load: { operations: changes.length, sent: sizes.sent } };
}

/** This is a forecast. With `needs_steps`, the node has refused a single transaction. */
export function batchesOf(choices: readonly Choice[], needs_steps: boolean): Choice[][] {
  const batches = orderedBatches(choices, footprintOfChoice, { operations: operationsMax(), sent: bodyBytesMax() });
  return needs_steps ? splitAtLeastOnce(batches) : batches;
}

/** The node writes these choices as the preview showed them. It skips a value that has become a lease since. */
export async function applyChoices(preview: Preview, choices: readonly Choice[], comment: string | undefined): Promise<Sent<Choice>> {
  const selecting = preview.request.action === "undo" ? changesOf(choices) : choices;
  const request = { ...preview.request, names: selecting.map(({ name }) => name), plannedAt: preview.index, comment };
  const done = await sendPlan(currentNodes(), request);
  const applied = choicesOf(done);
  return { index: done.index, written: choices.filter(({ name }) => done.truncated || applied.has(name)) };
}

/**
 * Throws if the node's plan for one of the choices has changed. The writes can't replace this: each checks only its own
 * names, and a value doesn't change when it becomes a lease.
 */
export async function checkUnchanged(preview: Preview, choices: readonly Choice[], signal: AbortSignal): Promise<void> {
  const now = await readPreview(preview.request, signal);
  if (!now) throw new Error("The values have grown since the preview.");
  const stateOf = (previous: PlanEntry["previous"]) => [previous?.index, previous?.expire === undefined].join();
  // In a folder that moves up, a name can have a conflict and a change. The change counts.
  const entries = new Map(entriesOf(now).map((entry) => [entry.name, entry]));
  const planned = new Set(now.changes.map(({ name }) => name));
  const changed = choices.flatMap(({ changes }) => {
    const names = changes.flatMap(({ name, previous, source, sourceIndex }) => {
      const entry = entries.get(name);
      if (entry && stateOf(entry.previous) !== stateOf(previous)) return name;
      return planned.has(name) && entry?.sourceIndex === sourceIndex ? [] : (source ?? name);
    });
    return names.slice(0, 1);
  });
  if (changed.length > 0) throw new Error(changedText(changed));
}

export function namesText([first = "", ...others]: readonly string[]): string {
  return `${visibleName(first)}${others.length > 0 ? ` and ${count(others.length)} more` : ""}`;
}
