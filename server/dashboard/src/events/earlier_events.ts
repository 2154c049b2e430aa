// Reads the latest events before an index. Streams only go forward, and one index can have no event or 10,000. So this
// reads spans of indexes from the newest on: longer ones while they are empty, shorter ones if one has too much.
import { Attempt, withToken } from "cairn-client/attempt";
import { errorOf, hasStatus } from "cairn-client/error";
import { parseJson } from "cairn-client/names";
import { streamPath, withQuery, type StreamMessage } from "cairn-client/requests";
import { changeOf } from "cairn-client/stream";
import { cairn, connection } from "../connection/connection";
import { fetchNode, sessionToken } from "../connection/session";
import { addChange, isBehind, type Entry, type Hole } from "./timeline";

// It stops at this many writes, or this many bytes: a screen or two.
const wanted_writes = 100;
const wanted_bytes = 100_000;
// A span is given up beyond this. One that is a single write is cut off beyond the second.
const span_bytes_max = 200_000;
const write_bytes_max = 4_000_000;
const span_growth = 8;
const spans_max = 60;
const silence_ms_max = 20_000;

async function* linesAt(path: string, attempt: Attempt): AsyncGenerator<string> {
  const { signal } = attempt;
  const ask = (asked: string) =>
    attempt.unlessSilent(silence_ms_max, withToken(sessionToken, () => fetchNode(connection.get().base + asked, { signal })));
  // Only a heartbeat says that a quiet stream has nothing more. Older nodes reject these parameters.
  let response = await ask(withQuery(path, { heartbeat: "250ms", consistency: "local" }));
  if (response.status === 400) response = await ask(path);
  if (!response.ok || !response.body) throw await errorOf(response);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let begun = "";
  while (true) {
    const { done, value } = await attempt.unlessSilent(silence_ms_max, reader.read());
    if (done) throw new Error("The node ended the stream.");
    const lines = value.split("\n");
    lines[0] = begun + lines[0];
    begun = lines.pop() ?? "";
    yield* lines.filter((line) => line !== "");
  }
}

/** The writes behind `after`, up to and including `last`. Null: they are too much, or no longer kept. */
async function readSpan(prefix: string, after: number, last: number, signal: AbortSignal) {
  const attempt = new Attempt(signal);
  const is_single = last - after === 1;
  const writes: Entry[] = [];
  let bytes = 0;
  try {
    for await (const line of linesAt(streamPath("events", prefix, true, String(after)), attempt)) {
      const message = parseJson(line) as StreamMessage;
      if (message.type === "gap") return null;
      const open = writes.at(-1);
      if (open?.type === "write" && isBehind(message.cursor, open.index)) open.is_whole = true;
      const change = changeOf(message);
      if (change && change.index <= last) {
        addChange(writes, change);
        bytes += line.length;
      }
      if (isBehind(message.cursor, last)) break;
      if (is_single && bytes > write_bytes_max) break;
      if (!is_single && bytes > span_bytes_max) return null;
    }
  } finally {
    attempt.end();
  }
  return { writes, bytes };
}

/** A stream from too far back would send all current values. A list of that time fails instead. */
async function isKept(prefix: string, at_index: number, signal: AbortSignal): Promise<boolean> {
  // 0 would mean "now". The first entry of a log is no write.
  const query = { prefix, limit: 1, keys_only: "true", consistency: "local", at_index: Math.max(1, at_index) };
  try {
    await cairn.request({ method: "GET", path: withQuery("/v1/values", query) }, { signal });
    return true;
  } catch (error) {
    if (hasStatus(error, 410)) return false;
    throw error;
  }
}

/** The lowest index, up to `kept`, after which the node has all events. */
async function oldestKept(prefix: string, lost: number, kept: number, signal: AbortSignal): Promise<number> {
  while (kept - lost > 1) {
    const middle = lost + Math.floor((kept - lost) / 2);
    if (await isKept(prefix, middle, signal)) kept = middle;
    else lost = middle;
  }
  return kept;
}

/** Yields writes from the end of the hole, which it makes smaller by them. What no node has any more becomes a gap. */
export async function* fillHole(prefix: string, hole: Hole, signal: AbortSignal): AsyncGenerator<Entry[]> {
  let oldest = Math.max(1, hole.after);
  /** A span from here was too much. */
  let crowded = -1;
  let span = 1;
  const found = { writes: 0, bytes: 0 };
  for (let i = 0; i < spans_max && hole.index > oldest; i += 1) {
    if (found.writes >= wanted_writes || found.bytes >= wanted_bytes) return;
    const halfway = crowded < 0 ? 0 : Math.min(hole.index - 1, Math.ceil((crowded + hole.index) / 2));
    const after = Math.max(hole.index - span, halfway, oldest);
    if (!(await isKept(prefix, after, signal))) {
      oldest = await oldestKept(prefix, after, hole.index, signal);
      continue;
    }
    const read = await readSpan(prefix, after, hole.index, signal);
    signal.throwIfAborted();
    if (!read) {
      // A single write is never too much, so it was no longer kept.
      if (after === hole.index - 1) oldest = hole.index;
      crowded = after;
      continue;
    }
    found.writes += read.writes.length;
    found.bytes += read.bytes;
    const affordable = read.bytes > 0 ? (wanted_bytes - found.bytes) / read.bytes : span_growth;
    span = Math.max(1, Math.floor((hole.index - after) * Math.min(span_growth, affordable)));
    if (after <= crowded) crowded = -1;
    hole.index = after;
    yield read.writes;
  }
  if (hole.index > oldest) return;
  // Nobody misses what was before the beginning of the list.
  if (hole.after === 0) hole.index = 0;
  else hole.type = "gap";
  yield [];
}
