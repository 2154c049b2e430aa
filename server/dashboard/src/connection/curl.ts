// Requests as lines for a shell. A token is never part of them: where one is needed, it is in CAIRN_TOKEN. Nor is it an
// argument, which everybody on the machine could read.
import type { Request } from "cairn-client/requests";
import { session } from "./session";

function quoted(text: string): string {
  return `'${text.replace(/'/g, `'\\''`)}'`;
}

/** A word for a shell, with quotes only where it needs them. */
export function shellWord(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : quoted(text);
}

function curl(...options: string[]): string[] {
  const needs_token = session.get().status !== "open";
  return ["curl", ...options, ...(needs_token ? ["-H", '@<(echo "Authorization: Bearer $CAIRN_TOKEN")'] : [])];
}

/** The same request as a line for a shell. */
export function curlLine(base: string, request: Request): string {
  const words = request.method === "GET" ? curl() : curl("-X", request.method);
  for (const [name, value] of Object.entries(request.headers ?? {})) words.push("-H", quoted(`${name}: ${value}`));
  if (request.body !== undefined) words.push("--data-raw", quoted(request.body));
  words.push(quoted(base + request.path));
  return words.join(" ");
}

/** What a stream is on the command line. */
export function curlStreamLine(base: string, path: string): string {
  return [...curl("-N"), quoted(base + path)].join(" ");
}

/** Saves the answer in a file with the name that the node gives it. */
export function curlFileLine(base: string, path: string): string {
  return [...curl("-fOJ"), quoted(base + path)].join(" ");
}
