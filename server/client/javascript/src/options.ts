// What each method of the client accepts.
import {
  a_boolean,
  a_duration,
  a_function,
  a_moment,
  a_name,
  a_quota,
  a_signal,
  a_string,
  a_text,
  a_value,
  an_amount,
  an_array,
  an_index,
  an_object,
  ArgumentError,
  check,
  checkedOptions,
  either,
  oneOf,
  type Rule,
} from "./arguments.js";
import type { CallOptions } from "./nodes.js";
import type { Commented, Operation, Request, SetOptions } from "./requests.js";
import type { Value } from "./values.js";

export interface WriteOptions extends CallOptions, Commented {}

export interface DeleteOptions extends WriteOptions {
  /** Fails with status 412 unless the value still has this index. */
  index?: number | undefined;
}

export const connect_rules = {
  token: either(a_string, a_function),
  store: a_name,
  timeout: a_duration,
  fetch: a_function,
  openSocket: a_function,
};
export const call_rules = { signal: a_signal, timeout: a_duration };
export const write_rules = { comment: a_text, ...call_rules };
export const txn_rules = { prevValues: a_boolean, ...write_rules };
export const read_rules = { consistency: oneOf("linearizable", "lease", "local"), ...call_rules };
export const get_rules = { at: a_moment, ...read_rules };
export const list_rules = { search: a_text, ...get_rules };
export const changes_rules = { prefix: a_name, since: a_moment, until: a_moment, by: a_text, ...read_rules };
const put_rules = {
  ttl: a_duration,
  lease: a_name,
  keepExpiry: a_boolean,
  index: an_index,
  create: a_boolean,
  lock: a_boolean,
  type: oneOf("string", "other"),
};
export const set_rules = { ...put_rules, index: either(an_index, oneOf("*")), ...write_rules };
export const counter_rules = { min: an_amount, max: an_amount, ttl: a_duration };
export const watch_rules = { prefix: a_boolean, onSynced: a_function, onConnection: a_function, ...call_rules };
export const events_rules = { cursor: a_string, cluster: a_string, ...watch_rules };
export const elect_rules = { ttl: a_duration, ...call_rules };
export const lock_rules = { wait: a_duration, holder: a_string, ...elect_rules };
export const store_rules = { maxBytes: a_quota, ...call_rules };

/** Rejects options of a write that contradict each other. */
export function checkCombination(where: string, { ttl, lease, keepExpiry, index, create }: SetOptions): void {
  if (keepExpiry && (create || ttl !== undefined || lease !== undefined)) {
    throw new ArgumentError(`${where}: keepExpiry can't be combined with ttl, lease or create`);
  }
  if (create && index !== undefined) throw new ArgumentError(`${where}: use only one of create and index`);
}

type Members = Record<string, unknown>;

const content_members = ["value", "expire", "lease", "lock", "type"];

/** A result of get() can be the condition for deleting that value: its index stands for its content. */
function isRead(given: Partial<Value> | null, name: unknown): boolean {
  return given?.name === name && given?.index !== undefined && given.value !== undefined;
}

function without(given: object, names: readonly string[]): Members {
  return Object.fromEntries(Object.entries(given).filter(([name]) => !names.includes(name)));
}

export function checkedDeleteOptions(name: string, given: DeleteOptions): DeleteOptions {
  const options: DeleteOptions = isRead(given, name) ? without(given, ["name", ...content_members]) : given;
  return checkedOptions("delete()", options, { index: an_index, ...write_rules });
}

const operation_rules: Record<string, Record<string, Rule>> = {
  put: { name: a_name, value: a_value, ...put_rules },
  delete: { name: a_name, index: an_index },
  check: { name: a_name, index: either(an_index, oneOf(0)) },
  get: { name: a_name },
  move: { from: a_name, to: a_name, index: an_index },
  add: { name: a_name, by: an_amount, ...counter_rules },
};
const kind_rules = { put: an_object, delete: an_object, check: an_object, get: an_object, move: an_object, add: an_object };
const kinds = Object.keys(kind_rules).join(", ");

function checkedOperation(given: unknown, position: number): Operation {
  const at = `txn(), operation ${position}`;
  check("txn()", `operation ${position}`, given, an_object);
  const [first, ...others] = Object.entries(checkedOptions(at, given as Record<string, Members>, kind_rules));
  if (!first || others.length > 0) throw new ArgumentError(`${at}: give exactly one of ${kinds}`);
  const [kind, content] = first;
  const where = `${at} (${kind})`;
  const rules = operation_rules[kind] ?? {};
  const wanted = kind === "delete" && isRead(content, content.name) ? without(content, content_members) : content;
  const members = checkedOptions<Members>(where, wanted, rules);
  for (const member of kind === "move" ? ["from", "to"] : ["name"]) check(where, member, members[member], a_name);
  if (kind === "check") check(where, "index", members.index, rules.index as Rule);
  if (kind === "put") {
    check(where, "value", members.value, a_value);
    checkCombination(where, members);
  }
  return { [kind]: members } as Operation;
}

/** A plain copy of the operations of a transaction. */
export function checkedOperations(given: readonly Operation[]): Operation[] {
  check("txn()", "the operations", given, an_array);
  return Array.from(given, checkedOperation);
}

const request_rules = {
  method: oneOf("GET", "PUT", "POST", "PATCH", "DELETE"),
  path: {
    expected: 'a string that starts with "/"',
    accepts: (given: unknown) => typeof given === "string" && given.startsWith("/"),
  },
  headers: an_object,
  body: a_string,
};

export function checkedRequest(given: Request): Request {
  check("request()", "the request", given, an_object);
  const request = checkedOptions("request()", given, request_rules);
  check("request()", "method", request.method, request_rules.method);
  check("request()", "path", request.path, request_rules.path);
  for (const [name, text] of Object.entries(request.headers ?? {})) check("request()", `header ${name}`, text, a_string);
  return request;
}
