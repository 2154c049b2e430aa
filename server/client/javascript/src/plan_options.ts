// What undo(), revert(), copy(), rename() and sync() accept.
import { a_boolean, a_moment, a_name, a_value, an_index, an_object, arrayOf, check, checkedOptions, either, oneOf, type Rule } from "./arguments.js";
import { write_rules } from "./options.js";
import type { Setting, Settings } from "./plans.js";

const an_index_or_range: Rule = {
  expected: 'an index or a range such as "14-17"',
  accepts: (given) => an_index.accepts(given) || (typeof given === "string" && /^\d+(-\d+)?$/.test(given)),
};

export const some_indexes = either(an_index_or_range, arrayOf(an_index_or_range));

export const plan_rules = { dryRun: a_boolean, names: arrayOf(a_name), plannedAt: an_index, skipConflicts: a_boolean, restoreTtls: a_boolean, ...write_rules };
export const revert_rules = { to: a_moment, prefix: a_name, name: a_name, all: a_boolean, ...plan_rules };
export const copy_rules = { overwrite: a_boolean, prune: a_boolean, ...plan_rules };
export const sync_rules = { allowEmpty: a_boolean, ...copy_rules };

const a_map: Rule = { expected: "a Map", accepts: (given) => given instanceof Map };
const a_setting: Rule = {
  expected: "a string of valid Unicode, a finite number, a bigint, a boolean, a Uint8Array or { value, type }",
  accepts: (given) => a_value.accepts(given) || Number.isFinite(given) || ["bigint", "boolean"].includes(typeof given),
};

function checkedSetting([name, given]: [string, Setting]): [string, Setting] {
  check("sync()", "each name", name, a_name);
  const where = `sync(), setting ${JSON.stringify(name)}`;
  if (!an_object.accepts(given)) {
    check(where, "the value", given, a_setting);
    return [name, given];
  }
  const setting = checkedOptions(where, given as Extract<Setting, { value: unknown }>, { value: a_value, type: oneOf("string", "other") });
  check(where, "value", setting.value, a_value);
  return [name, setting];
}

/** Undefined is an error here: with `prune`, a setting that was left out would be deleted. */
export function checkedSettings(given: Settings): [string, Setting][] {
  check("sync()", "the values", given, either(an_object, a_map));
  return (Symbol.iterator in given ? [...given] : Object.entries(given)).map(checkedSetting);
}
