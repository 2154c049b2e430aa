// The requests that a client sends (server/docs/http.md). Pure functions.
import { binaryOf, isText, percentEncode, toJson } from "./names.js";
import { encodeValue, type Bytes, type Expiry, type JsonBytes, type ValueType } from "./values.js";

export interface Request {
  method: "GET" | "PUT" | "POST" | "PATCH" | "DELETE";
  /** With its query. */
  path: string;
  headers?: Record<string, string> | undefined;
  body?: string | undefined;
}

export interface Commented {
  /** Says why, in up to 500 bytes. The history keeps it beside the author. */
  comment?: string | undefined;
}

export interface TransactionOptions extends Commented {
  /** False: a put with `index` doesn't return the value that it replaces. */
  prevValues?: boolean | undefined;
}

export interface SetOptions {
  /** Such as "30s" or "1h30m". Without it and `keepExpiry`, the value has no TTL. */
  ttl?: string | undefined;
  /** Name of another value; this one is deleted together with it. */
  lease?: string | undefined;
  /** Changes only the content: the value keeps its expiry and its lease. It must exist. */
  keepExpiry?: boolean | undefined;
  /** Fails with status 412 unless the value still has this index. "*": unless it exists. */
  index?: number | "*" | undefined;
  /** Fails with status 412 if the value exists. */
  create?: boolean | undefined;
  /** By default, `create` with a TTL or a lease makes a lock, and `index` or `keepExpiry` keeps the mark. False: a setting. */
  lock?: boolean | undefined;
  /** For `cairn export`. A write without it clears the type. */
  type?: ValueType | undefined;
}

export type Amount = number | bigint;

export interface CounterOptions<Limit extends Amount = Amount> {
  /** The add fails with status 412 if the sum would be below `min` or above `max`. */
  min?: Limit | undefined;
  max?: Limit | undefined;
  /** Applies only if the add creates the value. */
  ttl?: string | undefined;
}

/** linearizable (default): the latest value. local: what the node knows, which may be old. */
export type Consistency = "linearizable" | "lease" | "local";

export type Operation =
  | { put: { name: string; value: Bytes; index?: number | undefined } & Omit<SetOptions, "index"> }
  | { delete: { name: string; index?: number | undefined } }
  /** Index 0: the value doesn't exist. */
  | { check: { name: string; index: number } }
  | { get: { name: string } }
  /** `by` is 1 by default. */
  | { add: { name: string; by?: Amount | undefined } & CounterOptions }
  /** `to` must not exist, or else must have `index`. */
  | { move: { from: string; to: string; index?: number | undefined } };

const path_name_bytes_max = 512;

/** By the rules of the HTTP API. A prefix must not end with "." or ".." either, because fetch() resolves those. */
function fitsPath(name: string, is_prefix: boolean): boolean {
  const whole = is_prefix ? `${name}x` : name;
  return (
    isText(name) &&
    binaryOf(whole).length <= path_name_bytes_max &&
    !/\p{Cc}|(^|\/)\.{1,2}(\/|$)/u.test(name) &&
    !whole.split("/").includes("")
  );
}

/** `route` ends with a slash. The name is in the path if it fits there, and otherwise in the query. */
export function namePath(route: string, name: string, is_prefix = false): string {
  return `${route}${fitsPath(name, is_prefix) ? "" : "?name="}${percentEncode(name)}`;
}

/** `path` with those parameters that are set. */
export function withQuery(path: string, parameters: Record<string, string | number | undefined>): string {
  const text = Object.entries(parameters)
    .flatMap(([name, value]) => (value === undefined ? [] : [`${name}=${percentEncode(String(value))}`]))
    .join("&");
  return text ? `${path}${path.includes("?") ? "&" : "?"}${text}` : path;
}

/**
 * `path` for that store. Unlike the header, the parameter works for WebSockets.
 * The routes that manage stores get none, so that a client can create its own store.
 */
export function inStore(path: string, store: string | undefined): string {
  return path.startsWith("/v1/stores") ? path : withQuery(path, { store });
}

export function jsonRequest(method: "PUT" | "POST" | "PATCH", path: string, body: unknown): Request {
  return { method, path, headers: { "Content-Type": "application/json" }, body: toJson(body) };
}

function withCondition(request: Request, index: number | "*" | undefined): Request {
  if (index === undefined) return request;
  return { ...request, headers: { ...request.headers, "If-Match": index === "*" ? "*" : `"${index}"` } };
}

export function getRequest(name: string, consistency?: Consistency, at?: string): Request {
  return { method: "GET", path: withQuery(namePath("/v1/values/", name), { consistency, at }) };
}

function putMembers({ ttl, lease, keepExpiry, lock, type }: SetOptions): object {
  return { ttl, lease, keep_expiry: keepExpiry || undefined, lock, type };
}

export function setRequest(name: string, value: Bytes, options: SetOptions & Commented = {}): Request {
  const { index, create, comment } = options;
  const body = { ...encodeValue(value), ...putMembers(options), comment: comment || undefined };
  const request = jsonRequest("PUT", namePath("/v1/values/", name), body);
  if (create) request.headers = { ...request.headers, "If-None-Match": "*" };
  return withCondition(request, index);
}

export function renewRequest(name: string, ttl: string, index: number, comment?: string): Request {
  return withCondition(jsonRequest("PATCH", namePath("/v1/values/", name), { ttl, comment: comment || undefined }), index);
}

/** The limits are strings, because JSON.stringify() rejects a bigint. */
export function counterMembers({ min, max, ttl }: CounterOptions): object {
  return { min: min?.toString(), max: max?.toString(), ttl };
}

export function deleteRequest(name: string, index?: number, comment?: string): Request {
  return withCondition({ method: "DELETE", path: withQuery(namePath("/v1/values/", name), { comment: comment || undefined }) }, index);
}

export function deletePrefixRequest(prefix: string, comment?: string): Request {
  return { method: "DELETE", path: withQuery("/v1/values", { prefix, comment: comment || undefined }) };
}

export function transactionRequest(operations: readonly Operation[], { comment, prevValues }: TransactionOptions = {}): Request {
  const encoded = operations.map((operation) => {
    if ("put" in operation) {
      const { name, value, index, create } = operation.put;
      return { put: { name, ...encodeValue(value), prev_index: index, create, ...putMembers(operation.put) } };
    }
    if ("delete" in operation) return { delete: { name: operation.delete.name, prev_index: operation.delete.index } };
    if ("add" in operation) return { add: { name: operation.add.name, by: String(operation.add.by ?? 1), ...counterMembers(operation.add) } };
    if (!("move" in operation)) return operation;
    const { from, to, index } = operation.move;
    return { move: { from, to, prev_index: index } };
  });
  return jsonRequest("POST", "/v1/txn", { operations: encoded, comment: comment || undefined, prev_values: prevValues === false ? false : undefined });
}

export type StreamKind = "watch" | "events";

export function streamPath(kind: StreamKind, name: string, prefix: boolean, cursor?: string): string {
  return withQuery(namePath(`/v1/${kind}/`, name, prefix), { prefix: prefix ? "true" : undefined, cursor });
}

/** A message of a stream. */
export interface StreamMessage extends JsonBytes, Expiry {
  type: "value" | "subscribed" | "created" | "updated" | "deleted" | "progress" | "synced" | "gap";
  cursor: string;
  /** Id of the cluster that gave out this cursor and the following ones. */
  cluster?: string;
  name?: string;
  index?: number;
  lock?: boolean;
  expired?: boolean;
  deleted_index?: number;
  more?: boolean;
  prev_value?: JsonBytes & { index: number };
}
