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

// Returns the paths whose content isn't shown. Such files often hold secrets that were never meant
// to leave the machine.
std::set<std::string> find_ignored_by_git(const FolderOptions& options, const FolderFiles& files,
                                          const SyncedValues& candidates) {
    std::vector<std::string> paths;
    paths.reserve(files.size());
    for (const auto& [rest, bytes] : files) {
        paths.push_back(rest);
    }
    for (const auto& [rest, value] : candidates) {
        if (value.bytes == nullptr && !path_fault(rest)) {
            paths.push_back(rest);
        }
    }
    const std::set<std::string> ignored = ignored_by_git(options.directory, paths);
    std::set<std::string> sent = ignored;
    std::erase_if(sent, [&](const std::string& rest) { return !files.contains(rest); });
    if (!sent.empty()) {
        complain(
            "warning: git ignores " + listed_paths(sent) +
            ", but sync doesn't; to leave files out, list them in .cairnignore or use --exclude");
    }
    return ignored;
}

void hide_secret_files(const FolderOptions& options, const FolderFiles& files,
                       const SyncedValues& candidates, bool shows_values, PlannedChanges& changes) {
    const std::string name = std::filesystem::path(options.file).filename();
    if (options.file.empty()) {
        changes.hides_content = [&options,
                                 ignored = find_ignored_by_git(options, files, candidates)](
                                    const std::string& whole_name) {
            return whole_name.starts_with(options.prefix) &&
                   ignored.contains(whole_name.substr(options.prefix.size()));
        };
    } else if (shows_values && options.file != "-" && !candidates.empty() &&
               !ignored_by_git(options.directory, {name}).empty()) {
        complain("git ignores " + server::in_quotes(name) + ", so its values aren't shown");
        changes.hides_content = [](const std::string& /*whole_name*/) { return true; };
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

// Throws if --validate refuses the folder. Without it, only changed files get a warning.
void check_folder_syntax(const FolderOptions& options, const FolderFiles& files,
                         const StoredValues& values) {
    Faults faults;
    for (const auto& [rest, bytes] : files) {
        const auto stored = values.find(rest);
        const std::string_view previous =
            stored == values.end() ? std::string_view() : stored->second.bytes;
        if (!options.validates && stored != values.end() && previous == bytes) {
            continue;
        }
        if (const auto error = find_syntax_error(options.prefix + rest, bytes, previous)) {
            faults.add((options.validates ? "" : "warning: ") + *error);
        }
    }
    if (options.validates) {
        faults.throw_if_any("nothing was changed");
    } else if (!faults.empty()) {
        faults.report("to refuse such files, add --validate");
    }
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
    hide_secret_files(options, settings.values, candidates, session.shows_values, changes);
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
    IgnoreRules rules(options.root(), ignore_file_name, options.excluded, rule_faults);
    FolderFiles& files = settings.values;
    if (options.file.empty()) {
        files = read_folder(options.directory, rules, faults);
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
    const std::size_t excluded_count = std::erase_if(
        values, [&](const auto& value) { return rules.excludes(value.first, false); });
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
    return apply_sync(options, settings, stored, excluded_count == 0 && !stored.has_markers,
                      writing, session);
}

}  // namespace cairn::client
