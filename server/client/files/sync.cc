#include "server/client/files/sync.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "fsm/text.h"
#include "fsm/values/name_range.h"
#include "server/base/flag_text.h"
#include "server/base/printable.h"
#include "server/client/api/value_requests.h"
#include "server/client/documents/literals.h"
#include "server/client/documents/setting.h"
#include "server/client/documents/syntax_check.h"
#include "server/client/files/exclude_checks.h"
#include "server/client/files/folder_reader.h"
#include "server/client/files/folder_writer.h"
#include "server/client/files/git_ignored.h"
#include "server/client/files/ignore_rules.h"
#include "server/client/files/sync_request.h"
#include "server/client/plans/plan_run.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/faults.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/client/values/listing.h"

namespace cairn::client {
namespace {

fsm::ValueType type_in(const FileSettings& settings, const std::string& rest) {
    const auto found = settings.types.find(rest);
    return found == settings.types.end() ? fsm::ValueType::unknown : found->second;
}

// Returns the names that the node has to decide on, because they aren't stored as the files have
// them. A sync without such names needs no further request.
SyncedValues find_candidates(const SyncedValues& files, const StoredValues& values, bool prunes) {
    SyncedValues candidates;
    for (const auto& [rest, file] : files) {
        const auto found = values.find(rest);
        const StoredValue* const stored = found == values.end() ? nullptr : &found->second;
        if (stored == nullptr || stored->bytes != *file.bytes || stored->expires ||
            !stored->lease.empty() || fsm::are_different(stored->type, file.type)) {
            candidates.emplace_hint(candidates.end(), rest, file);
        }
    }
    for (const auto& [rest, value] : values) {
        if (prunes && !files.contains(rest)) {
            candidates.try_emplace(rest);
        }
    }
    return candidates;
}

// Returns how many values --prune would delete. It only informs the user.
std::size_t count_extra(const std::string& prefix, const FolderFiles& files,
                        const StoredValues& values, Session& session) {
    std::set<std::string> extra;
    for (const auto& [rest, value] : values) {
        if (!files.contains(rest) && !value.is_lock && !fsm::is_reserved(prefix + rest)) {
            extra.insert(extra.end(), rest);
        }
    }
    for (const std::string& rest :
         extra.empty() ? std::set<std::string>() : read_leases(prefix, session)) {
        extra.erase(rest);
    }
    return extra.size();
}

// Files that git ignores often hold secrets that were never meant to leave the machine.
void hide_secret_files(const FolderOptions& options, const SyncedValues& candidates,
                       PlannedChanges& changes) {
    const std::string name = std::filesystem::path(options.file).filename();
    if (options.file.empty()) {
        std::vector<std::string> paths;
        for (const auto& [rest, value] : candidates) {
            if (!path_fault(rest)) {
                paths.push_back(rest);
            }
        }
        changes.hides_content = [&options, ignored = ignored_by_git(options.directory, paths)](
                                    const std::string& whole_name) {
            return whole_name.starts_with(options.prefix) &&
                   ignored.contains(whole_name.substr(options.prefix.size()));
        };
    } else if (options.file != "-" && !ignored_by_git(options.directory, {name}).empty()) {
        complain("git ignores " + server::in_quotes(name) + ", so its values aren't shown");
        changes.hides_content = [](const std::string& /*whole_name*/) { return true; };
    }
}

// Returns the paths of the values that have no file.
std::vector<std::string> extra_paths(const FolderFiles& files, const StoredValues& values) {
    std::vector<std::string> paths;
    for (const auto& [rest, value] : values) {
        if (!files.contains(rest) && !path_fault(rest)) {
            paths.push_back(rest);
        }
    }
    return paths;
}

// Takes the values out that git would ignore as files, and names them with the ignored files.
void leave_out_ignored(GitRules& git, const std::set<std::string>& ignored,
                       const FolderFiles& files, StoredValues& values) {
    const std::set<std::string> stored = git.find_ignored(extra_paths(files, values));
    std::erase_if(values, [&](const auto& value) { return stored.contains(value.first); });
    if (!ignored.empty()) {
        complain("left out what git ignores: " + listed_paths(ignored));
    }
    if (!stored.empty()) {
        complain("kept the values whose paths git ignores: " + listed_paths(stored) +
                 "; to remove one, use cairn delete");
    }
}

void check_checkout(const FolderOptions& options, GitRules& git,
                    const std::vector<std::string>& pruned, Faults& faults) {
    for (const std::string& path : find_missing_submodules(options.directory, pruned)) {
        faults.add("the submodule " + server::in_quotes(path) +
                   " of .gitmodules isn't checked out, so --prune would delete its values; run git "
                   "submodule update --init, or use --exclude");
    }
    if (const std::set<std::string> sparse = git.find_sparse(pruned); !sparse.empty()) {
        faults.add("this sparse checkout lacks " + listed_paths(sparse) +
                   ", so --prune would delete their values; check them out, or use --exclude");
    }
}

// Whether an export of the value would leave the file's setting as it is.
bool is_respelled(const FileSettings& settings, const std::string& rest, const StoredValue& value) {
    const std::string& written = settings.values.at(rest);
    const fsm::ValueType type = type_in(settings, rest);
    if (value.type == fsm::ValueType::string) {
        return false;
    }
    if (type == fsm::ValueType::string) {
        return value.type == fsm::ValueType::unknown && setting_text(value.bytes) == written;
    }
    return is_same_setting(value.bytes, written) ||
           (settings.syntax && type == fsm::ValueType::other && !written.empty() &&
            is_same_literal(*settings.syntax, value.bytes, written));
}

// Whether an export makes a string of the value only because the syntax lacks its type, as JSON
// lacks dates.
bool lacks_type_of(Syntax syntax, const StoredValue& value) {
    Document owner;
    return value.type == fsm::ValueType::other && !literal_in(syntax, value.bytes) &&
           parse_nested_value(value.bytes, owner) == nullptr;
}

// A list that only has another layout counts as unchanged, because exports and imports give lists
// their own. A line that `echo` has ended, or a literal that the file spells differently, is
// written again, since readers get its bytes. But it is no drift, because an export wouldn't change
// the file for it.
void match_settings(const StoredValues& values, bool is_dry_run, FileSettings& settings) {
    std::set<std::string> respelled;
    for (auto& [rest, bytes] : settings.values) {
        const auto stored = values.find(rest);
        if (stored == values.end()) {
            continue;
        }
        const std::string& old = stored->second.bytes;
        if (old == bytes && settings.syntax && type_in(settings, rest) == fsm::ValueType::string &&
            lacks_type_of(*settings.syntax, stored->second)) {
            settings.types.erase(rest);
        }
        if (old == bytes || !is_respelled(settings, rest, stored->second)) {
            continue;
        }
        Document owner;
        if (parse_list_value(old, owner) != nullptr &&
            server::flag_text(old) != server::flag_text(bytes)) {
            bytes = old;
        } else if (is_dry_run) {
            respelled.insert(rest);
            bytes = old;
        }
    }
    if (!respelled.empty()) {
        complain("only white space or the spelling of a boolean, number or date differs in " +
                 listed_paths(respelled) +
                 ", which is no drift; without --dry-run, sync stores the file's text");
    }
}

void check_folder_syntax(const FolderOptions& options, const FolderFiles& files,
                         const StoredValues& values) {
    using enum FolderOptions::Validation;
    Faults faults;
    for (const auto& [rest, bytes] : files) {
        const auto stored = values.find(rest);
        const bool is_changed = stored == values.end() || stored->second.bytes != bytes;
        if (options.validation == none || (options.validation == changed && !is_changed)) {
            continue;
        }
        // In a file of settings, a list that becomes a string is no broken JSON.
        const std::string name = options.prefix + rest;
        const bool compares =
            stored != values.end() &&
            (options.file.empty() || options.validation == all || may_break_flag(name, bytes));
        if (const auto error = find_syntax_error(
                name, bytes, compares ? std::string_view(stored->second.bytes) : "")) {
            faults.add(*error);
        }
    }
    faults.throw_if_any("nothing was changed; to store such content, add --no-validate");
}

// With `may_prune_all`, the folder has no value that is hidden from the sync.
int apply_sync(const FolderOptions& options, const FileSettings& settings,
               const StoredFolder& stored, bool may_prune_all, const PlanOptions& writing,
               Session& session) {
    SyncedValues files;
    for (const auto& [rest, bytes] : settings.values) {
        files.emplace_hint(files.end(), rest, SyncedValue{&bytes, type_in(settings, rest)});
    }
    const SyncedValues candidates = find_candidates(files, stored.values, options.prune);
    PlannedChanges changes(session);
    if (session.shows_values && !candidates.empty()) {
        hide_secret_files(options, candidates, changes);
    }
    Untouched& untouched = changes.totals.untouched;
    untouched.equal = static_cast<std::size_t>(std::ranges::count_if(
        files, [&](const auto& file) { return !candidates.contains(file.first); }));
    untouched.extra =
        options.prune ? 0 : count_extra(options.prefix, settings.values, stored.values, session);
    files.insert(candidates.begin(), candidates.end());
    const PlanRequest request = sync_request(options.prefix, candidates, files,
                                             options.prune && may_prune_all && stored.index != 0);
    PlanRun run(request, writing, changes, session);
    if (const auto failed = candidates.empty() ? std::nullopt : run.preview(stored.index)) {
        const int status = run.report(*failed);
        complain("nothing was changed");
        return status;
    }
    changes.print_differences();
    const int status = run.apply("run the command again for the rest");
    const bool has_drift =
        status == exit_done && options.dry_run && changes.totals.changes.sum() != 0;
    return has_drift ? exit_condition : status;
}

}  // namespace

int sync_folder(const FolderOptions& options, FileSettings settings, const PlanOptions& writing,
                Session& session) {
    Faults faults;
    Faults rule_faults;
    IgnoreRules rules(options.root(), options.file.empty() ? ignore_file_name : "",
                      options.excluded, rule_faults);
    FolderFiles& files = settings.values;
    GitRules git(options.directory);
    const bool follows_git = options.file.empty() && !options.includes_ignored;
    if (follows_git && git.ignores_whole_folder()) {
        git.drop_rules_for_whole_folder();
    }
    std::set<std::string> ignored;
    if (options.file.empty()) {
        files =
            read_folder(options.directory, rules, follows_git ? &git : nullptr, ignored, faults);
    }
    if (files.empty() && !ignored.empty() && !options.allow_empty) {
        faults.add("git ignores all that the folder has: " + listed_paths(ignored) +
                   "; to sync it anyway, add --include-ignored");
    }
    for (const auto& [rest, bytes] : files) {
        if (options.prefix.empty() && rest.empty()) {
            faults.add("a setting has an empty name");
        } else if (options.prefix.size() + rest.size() > fsm::any_name_bytes_max) {
            faults.add(server::in_quotes(rest) + ": with the prefix, the name exceeds 4096 bytes");
        }
    }
    faults.throw_if_any("nothing was changed");
    StoredFolder stored = read_stored_folder({options.prefix}, session);
    StoredValues& values = stored.values;
    check_exclusions(options, rules, values, files);
    const std::size_t stored_count = values.size();
    std::erase_if(values, [&](const auto& value) { return rules.excludes(value.first, false); });
    if (follows_git) {
        leave_out_ignored(git, ignored, files, values);
        git.add_doubt(rule_faults);
    }
    if (options.file.empty() && options.prune) {
        check_checkout(options, git, extra_paths(files, values), rule_faults);
    }
    if (!options.file.empty()) {
        std::erase_if(files, [&](const auto& each) { return rules.excludes(each.first, false); });
        match_settings(values, options.dry_run, settings);
    }
    rule_faults.throw_if_any("nothing was changed");
    // The likely cause is a volume that isn't mounted, or a failed checkout.
    if (options.prune && files.empty() && !values.empty() && !options.allow_empty) {
        throw Failure(server::printable(options.root()) +
                      (options.file.empty() ? " has no files" : " has no settings") +
                      ", so --prune would delete every value; if you want that, add "
                      "--allow-empty");
    }
    check_folder_syntax(options, files, values);
    return apply_sync(options, settings, stored,
                      values.size() == stored_count && !stored.has_markers, writing, session);
}

}  // namespace cairn::client
