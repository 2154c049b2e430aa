// Counters. They have 64 bits, and a number is exact only up to 53.
import { a_name, an_amount, check, checkedOptions, type Rule } from "./arguments.js";
import type { Nodes } from "./nodes.js";
import { counter_rules, write_rules, type WriteOptions } from "./options.js";
import { counterMembers, jsonRequest, namePath, type Amount, type CounterOptions } from "./requests.js";
import { objectWith } from "./responses.js";

export interface AddOptions<Limit extends Amount = number> extends CounterOptions<Limit>, WriteOptions {
  /** Makes your own repetition of the call count once. The client's retries always do. */
  idempotencyKey?: string | undefined;
}

export interface Added<Sum extends Amount = number> {
  value: Sum;
  index: number;
}

const a_key: Rule = {
  expected: "a string of printable ASCII without spaces",
  accepts: (given) => typeof given === "string" && /^[!-~]+$/.test(given),
};
const a_safe_limit: Rule = { expected: "a safe integer, unless the amount is a bigint", accepts: Number.isSafeInteger };

const bigint_rules = { ...counter_rules, idempotencyKey: a_key, ...write_rules };
const number_rules = { ...bigint_rules, min: a_safe_limit, max: a_safe_limit };
// The node enforces these limits. An error in the client would come after the add has counted.
const safe_limits = { min: Number.MIN_SAFE_INTEGER, max: Number.MAX_SAFE_INTEGER };

export async function add(nodes: Nodes, name: string, by: Amount, given: AddOptions<Amount>): Promise<Added<Amount>> {
  check("add()", "the name", name, a_name);
  check("add()", "the amount", by, an_amount);
  const is_big = typeof by === "bigint";
  const options = is_big
    ? checkedOptions("add()", given, bigint_rules)
    : { ...safe_limits, ...checkedOptions("add()", given, number_rules) };
  const { idempotencyKey, comment, signal, timeout } = options;
  const body = { add: String(by), ...counterMembers(options), comment: comment || undefined };
  const request = jsonRequest("PATCH", namePath("/v1/values/", name), body);
  if (idempotencyKey) request.headers = { ...request.headers, "Idempotency-Key": idempotencyKey };
  const response = await nodes.ask(request, "keyed", { signal, timeout }, objectWith("value", name));
  const { value, index } = response as { value: string; index: number };
  return { value: is_big ? BigInt(value) : Number(value), index };
}
