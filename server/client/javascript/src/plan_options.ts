// What undo(), revert(), copy() and rename() accept.
import { a_boolean, a_moment, a_name, an_index, arrayOf, either, type Rule } from "./arguments.js";
import { write_rules } from "./options.js";

const an_index_or_range: Rule = {
  expected: 'an index or a range such as "14-17"',
  accepts: (given) => an_index.accepts(given) || (typeof given === "string" && /^\d+(-\d+)?$/.test(given)),
};

export const some_indexes = either(an_index_or_range, arrayOf(an_index_or_range));

export const plan_rules = { dryRun: a_boolean, names: arrayOf(a_name), plannedAt: an_index, skipConflicts: a_boolean, restoreTtls: a_boolean, ...write_rules };
export const revert_rules = { to: a_moment, prefix: a_name, name: a_name, all: a_boolean, ...plan_rules };
export const copy_rules = { overwrite: a_boolean, prune: a_boolean, ...plan_rules };
