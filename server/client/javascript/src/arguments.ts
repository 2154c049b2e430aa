// Checks arguments at run time, because most callers have no compiler that does. Every check throws an ArgumentError.
import { isName, isText } from "./names.js";

/** A mistake in the calling program. No retry can help. */
export class ArgumentError extends TypeError {}

/** What an argument or option may be. */
export interface Rule {
  /** Completes "… must be". */
  expected: string;
  accepts(given: unknown): boolean;
}

/** One rule for each option of `Options`. */
export type Rules<Options> = { readonly [Name in keyof Options]-?: Rule };

/** Unlike `instanceof`, this also knows objects of other frames and VM contexts. */
function classOf(given: unknown): string {
  return Object.prototype.toString.call(given).slice("[object ".length, -1);
}

// Longer strings may be tokens, which must stay out of logs.
const shown_characters_max = 16;

function shown(given: unknown): string {
  if (typeof given === "string") return given.length > shown_characters_max ? "this string" : JSON.stringify(given);
  if (typeof given === "function") return "a function";
  if (typeof given === "bigint") return `${given}n`;
  if (typeof given !== "object" || given === null) return String(given);
  return classOf(given) === "Object" ? "an object" : `an object of type ${classOf(given)}`;
}

export const a_string: Rule = { expected: "a string", accepts: (given) => typeof given === "string" };
export const a_boolean: Rule = { expected: "true or false", accepts: (given) => typeof given === "boolean" };
export const a_function: Rule = { expected: "a function", accepts: (given) => typeof given === "function" };
export const an_array: Rule = { expected: "an array", accepts: Array.isArray };
export const an_object: Rule = { expected: "a plain object", accepts: (given) => classOf(given) === "Object" };
export const a_duration: Rule = { ...a_string, expected: 'a string such as "30s"' };

/** Half a surrogate pair would become another character. */
export const a_text: Rule = {
  expected: "a string of valid Unicode",
  accepts: (given) => typeof given === "string" && isText(given),
};

export const a_name: Rule = {
  expected: "a string of valid Unicode or from nameFromBytes()",
  accepts: (given) => typeof given === "string" && isName(given),
};

export const a_byte_array: Rule = {
  expected: "a Uint8Array",
  accepts: (given) => ArrayBuffer.isView(given) && classOf(given) === "Uint8Array",
};

export const a_value: Rule = {
  expected: "a string of valid Unicode or a Uint8Array",
  accepts: (given) => a_text.accepts(given) || a_byte_array.accepts(given),
};

/** Not 0: in a transaction, nodes take that for "any index". */
export const an_index: Rule = {
  expected: "the index of a value, a whole number from 1",
  accepts: (given) => Number.isSafeInteger(given) && (given as number) > 0,
};

/** A larger number may already have been rounded. */
export const an_amount: Rule = {
  expected: "a safe integer or a bigint of 64 bits",
  accepts: (given) => Number.isSafeInteger(given) || (typeof given === "bigint" && BigInt.asIntN(64, given) === given),
};

export const a_store_name: Rule = {
  expected: "up to 63 lower-case letters, digits and inner hyphens",
  accepts: (given) => typeof given === "string" && /^(?!-)[a-z\d-]{0,62}[a-z\d]$/.test(given),
};

/** Not NaN or Infinity, which JSON would turn into null. */
export const a_quota: Rule = {
  expected: "a whole number of bytes from 1, or null",
  accepts: (given) => given === null || an_index.accepts(given),
};

export const a_moment: Rule = {
  expected: 'an index, a valid Date, or a string such as "10m" or "2026-12-26T14:05:00Z"',
  accepts: (given) =>
    classOf(given) === "Date"
      ? !Number.isNaN((given as Date).getTime())
      : (Number.isSafeInteger(given) && (given as number) >= 0) || (given !== "" && a_text.accepts(given)),
};

export const a_signal: Rule = {
  expected: "an AbortSignal",
  accepts: (given) => typeof (given as Partial<AbortSignal> | null)?.throwIfAborted === "function",
};

export function oneOf(...choices: readonly (string | number)[]): Rule {
  return {
    expected: choices.map((choice) => JSON.stringify(choice)).join(" or "),
    accepts: (given) => choices.some((choice) => choice === given),
  };
}

export function either(one: Rule, other: Rule): Rule {
  return {
    expected: `${one.expected}, or ${other.expected}`,
    accepts: (given) => one.accepts(given) || other.accepts(given),
  };
}

export function arrayOf(rule: Rule): Rule {
  return {
    expected: `an array in which each element is ${rule.expected}`,
    accepts: (given) => Array.isArray(given) && Array.from(given).every((element) => rule.accepts(element)),
  };
}

/** `where` is the call, such as "set()"; `what` is the argument. */
export function check(where: string, what: string, given: unknown, rule: Rule): void {
  if (!rule.accepts(given)) throw new ArgumentError(`${where}: ${what} must be ${rule.expected}, not ${shown(given)}`);
}

/** What the HTTP API and other stores call an option, in lower case and without separators. */
const other_spellings: Record<string, readonly string[] | undefined> = {
  index: ["previndex", "ifmatch", "etag", "cas", "revision", "modrevision", "version"],
  create: ["ifnonematch", "ifnotexists", "createonly", "nx"],
  keepExpiry: ["keepttl"],
  ttl: ["expire", "expires", "expiry"],
  name: ["key"],
  value: ["valuebase64"],
};

function unknownOption(where: string, given: string, names: readonly string[]): ArgumentError {
  const plain = given.toLowerCase().replace(/[_-]/g, "");
  const meant = names.find((name) => name.toLowerCase() === plain || other_spellings[name]?.includes(plain));
  const advice = meant ? `write "${meant}"` : `supported: ${names.join(", ")}`;
  return new ArgumentError(`${where}: ${JSON.stringify(given)} is not supported; ${advice}`);
}

/**
 * A plain copy of the options, with inherited ones and without those that are undefined. Options without a rule are
 * errors: each may be a condition that the caller relies on.
 */
export function checkedOptions<Options extends object>(where: string, given: Options, rules: Rules<Options>): Options {
  check(where, "the options", given, an_object);
  const names = Object.keys(rules) as (keyof Options & string)[];
  for (const name in given) if (!names.includes(name)) throw unknownOption(where, name, names);
  const options: Partial<Options> = {};
  for (const name of names) {
    const option = given[name];
    if (option === undefined) continue;
    check(where, name, option, rules[name]);
    options[name] = option;
  }
  return options as Options;
}
