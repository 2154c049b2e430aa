// Finds the folders that fill the store, with few requests. Pure, apart from the `Counter` that it is given.
import type { Usage } from "cairn-client/client";

export interface Counter {
  /** Directly in a folder; there may be more. */
  foldersIn(prefix: string): Promise<string[]>;
  usageOf(prefix: string): Promise<Usage>;
}

export interface FolderUsage {
  /** A folder, or what the names of several begin with if there were too many to count each. */
  prefix: string;
  usage: Usage;
  /** Its own largest folders, if it holds most of the store. */
  inner: FolderUsage[];
}

/** Folders that begin with `prefix`. */
interface Group extends FolderUsage {
  folders: string[];
}

const shown_max = 6;
const inner_max = 4;
const counted_max = 100; // for one list of folders
const depth_max = 4;

/** The characters that all have in common. */
function sharedStart(folders: string[]): string[] {
  const all = folders.map((folder) => [...folder]);
  const [first = []] = all;
  const end = first.findIndex((character, i) => all.some((other) => other[i] !== character));
  return end < 0 ? first : first.slice(0, end);
}

/** By the first character in which they differ. */
function split(folders: string[]): string[][] {
  const position = sharedStart(folders).length;
  const groups = new Map<string | undefined, string[]>();
  for (const folder of folders) {
    const character = [...folder][position];
    groups.set(character, [...(groups.get(character) ?? []), folder]);
  }
  return [...groups.values()];
}

/** A node counts any prefix at the same cost, and no folder is larger than its group. So only large groups are split. */
async function largestOf(counter: Counter, folders: string[], wanted: number): Promise<FolderUsage[]> {
  const groups: Group[] = [];
  let counted = 0;
  for (let parts = split(folders); parts.length > 0; ) {
    for (const part of parts.slice(0, counted_max)) {
      const prefix = sharedStart(part).join("");
      groups.push({ prefix, folders: part, usage: await counter.usageOf(prefix), inner: [] });
    }
    counted += parts.length;
    groups.sort((a, b) => b.usage.bytes - a.usage.bytes);
    const position = groups.slice(0, wanted).findIndex((group) => group.folders.length > 1);
    parts = position < 0 ? [] : split(groups[position]?.folders ?? []);
    if (counted + parts.length > counted_max) break;
    if (position >= 0) groups.splice(position, 1);
  }
  return groups.filter(({ usage }) => usage.values > 0).slice(0, wanted);
}

/** What is shown in place of a folder: "/" says nothing, and nor does a folder that only holds another one. */
async function looked(counter: Counter, filler: FolderUsage, total_bytes: number, depth: number): Promise<FolderUsage[]> {
  const { prefix, usage } = filler;
  const is_nameless = /^\/+$/.test(prefix);
  if (depth === depth_max || !prefix.endsWith("/") || (!is_nameless && usage.bytes < total_bytes / 2)) return [filler];
  const inner = await largestOf(counter, await counter.foldersIn(prefix), is_nameless ? shown_max : inner_max);
  const is_passage = inner[0]?.usage.values === usage.values && inner[0].prefix.endsWith("/");
  if (inner.length === 0 || !(is_nameless || is_passage)) return [{ ...filler, inner }];
  return lookedAtAll(counter, inner, total_bytes, depth + 1);
}

async function lookedAtAll(counter: Counter, fillers: FolderUsage[], total_bytes: number, depth: number): Promise<FolderUsage[]> {
  const all: FolderUsage[] = [];
  for (const filler of fillers) all.push(...(await looked(counter, filler, total_bytes, depth)));
  return all;
}

/** The largest first. `readable` are the prefixes that the token can read. */
export async function largestFolders(counter: Counter, readable: string[], total_bytes: number): Promise<FolderUsage[]> {
  const top: FolderUsage[] = [];
  for (const prefix of readable) {
    if (prefix === "") top.push(...(await largestOf(counter, await counter.foldersIn(""), shown_max)));
    else top.push({ prefix, usage: await counter.usageOf(prefix), inner: [] });
  }
  const all = await lookedAtAll(counter, top, total_bytes, 0);
  return all.sort((a, b) => b.usage.bytes - a.usage.bytes).slice(0, shown_max);
}
