// Requests as lines for a shell. A token is never part of them: where one is needed, it is in CAIRN_TOKEN. Nor is it an
// argument, which everybody on the machine could read.
import { binaryOf, isText } from "cairn-client/names";
import { inStore, type Request } from "cairn-client/requests";
import { home_base, home_path } from "../base/home";
import { connection } from "./connection";
import { session, storeName } from "./session";

function quoted(text: string): string {
  return `'${text.replace(/'/g, `'\\''`)}'`;
}

/** A word for a shell, with quotes only where it needs them. */
export function shellWord(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : quoted(text);
}

/** A name as a word for a shell, also one with control characters or bytes that aren't UTF-8. */
export function nameWord(name: string): string {
  if (isText(name) && !/\p{Cc}/u.test(name)) return name ? shellWord(name) : "''";
  return `$'${binaryOf(name).replace(/[^\w./-]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`)}'`;
}

/**
 * The options that tie a line of `cairn` to this cluster and store, with a space before them. They name `default`, too:
 * otherwise the shell's CAIRN_STORE, context or token would choose the store.
 */
export function targetOptions(base: string): string {
  return ` --store ${shellWord(storeName())}${endpointOption(base)}`;
}

/** For a line of `cairn` that concerns the whole cluster, or has its store as an argument. */
export function endpointOption(base: string): string {
  // `cairn` takes no path, so behind such a proxy it gets the node's own address.
  const { cluster } = connection.get();
  const own = home_path && base === home_base ? cluster?.members.find(({ id }) => id === cluster.node)?.http : undefined;
  return ` --endpoint ${shellWord(own ?? base)}`;
}

function urlWord(base: string, path: string, store: string | undefined): string {
  return quoted(base + inStore(path, store));
}

function curl(...options: string[]): string[] {
  const needs_token = session.get().status !== "open";
  return ["curl", ...options, ...(needs_token ? ["-H", '@<(echo "Authorization: Bearer $CAIRN_TOKEN")'] : [])];
}

/** The same request as a line for a shell. `is_for_cluster`: it is not for the store that the page shows. */
export function curlLine(base: string, request: Request, is_for_cluster = false): string {
  const words = request.method === "GET" ? curl() : curl("-X", request.method);
  for (const [name, value] of Object.entries(request.headers ?? {})) words.push("-H", quoted(`${name}: ${value}`));
  if (request.body !== undefined) words.push("--data-raw", quoted(request.body));
  words.push(urlWord(base, request.path, is_for_cluster ? undefined : storeName()));
  return words.join(" ");
}

/** What a stream is on the command line. */
export function curlStreamLine(base: string, path: string): string {
  return [...curl("-N"), urlWord(base, path, storeName())].join(" ");
}

/** Saves the answer in a file with the name that the node gives it. */
export function curlFileLine(base: string, path: string): string {
  return [...curl("-fOJ"), urlWord(base, path, storeName())].join(" ");
}
