#include "server/client/files/sync.h"

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
#include "server/base/flag_text.h"
#include "server/base/printable.h"
#include "server/client/api/value_requests.h"
#include "server/client/documents/setting.h"
#include "server/client/documents/syntax_check.h"
#include "server/client/files/exclude_checks.h"
#include "server/client/files/folder_reader.h"
#include "server/client/files/folder_writer.h"
#include "server/client/files/git_ignored.h"
#include "server/client/files/ignore_rules.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/faults.h"
#include "server/client/terminal/output.h"
#include "server/client/values/change.h"
#include "server/client/values/listing.h"
#include "server/client/values/plan_writer.h"

namespace cairn::client {
namespace {

// Refers to the files and values, which must outlive it.
class SyncPlan {
 public:
    SyncPlan(const FolderOptions& options, const FolderFiles& files, const StoredValues& values);

    // `position` counts in the order of writing.
    BatchOperation operation_at(std::size_t position) const;

    std::vector<FileChange> changes;  // by name
    Untouched untouched{.extra = 0};

 private:
    // Such a value would be deleted with its lease, although it has a file.
    bool loses_lease(const StoredValue& value) const {
        if (!options_.prune || value.lease.empty() || !value.lease.starts_with(options_.prefix)) {
            return false;
        }
        const std::string rest = value.lease.substr(options_.prefix.size());
        return values_.contains(rest) && !files_.contains(rest);
    }
    std::string note_for(const StoredValue& value, bool is_deleted) const;

    const FolderOptions& options_;
    const FolderFiles& files_;
    const StoredValues& values_;
    std::vector<const FileChange*> order_;  // of writing
};

SyncPlan::SyncPlan(const FolderOptions& options, const FolderFiles& files,
                   const StoredValues& values)
    : options_(options), files_(files), values_(values) {
    for (const auto& [rest, bytes] : files_) {
        const auto found = values_.find(rest);
        if (found == values_.end()) {
            changes.push_back({rest, std::nullopt, bytes});
        } else if (found->second.bytes != bytes || loses_lease(found->second)) {
            changes.push_back({rest, found->second.bytes, bytes, note_for(found->second, false)});
        } else {
            ++untouched.equal;
        }
    }
    for (const auto& [rest, value] : values_) {
        if (!files_.contains(rest) && options_.prune) {
            changes.push_back({rest, value.bytes, std::nullopt, note_for(value, true)});
        } else if (!files_.contains(rest)) {
            ++*untouched.extra;
        }
    }
    std::ranges::sort(changes, {}, &FileChange::rest);
    for (const FileChange& change : changes) {
        order_.push_back(&change);
    }
    // The largest value goes first, so that nothing is written if a proxy refuses it. Deletions
    // come last, and leases after their values.
    const auto largest = std::ranges::max_element(changes, {}, [](const FileChange& change) {
        return change.after ? change.after->size() + 1 : 0;
    });
    const auto rank_of = [&](const FileChange& change) {
        if (change.after) {
            return &change == &*largest ? 0 : 1;
        }
        return values_.at(change.rest).lease.empty() ? 3 : 2;
    };
    std::ranges::sort(
        order_, {}, [&](const FileChange* change) { return std::pair(rank_of(*change), change); });
}

std::string SyncPlan::note_for(const StoredValue& value, bool is_deleted) const {
    if (!value.lease.empty()) {
        return fmt::format(" ({} the lease {})",
                           is_deleted           ? "has"
                           : loses_lease(value) ? "loses"
                                                : "keeps",
                           server::in_quotes(value.lease));
    }
    return !value.expires ? "" : is_deleted ? " (has an expiry)" : " (keeps its expiry)";
}

BatchOperation SyncPlan::operation_at(std::size_t position) const {
    const FileChange& change = *order_[position];
    const StoredValue* const stored = change.before ? &values_.at(change.rest) : nullptr;
    const bool keeps_expiry = stored != nullptr && change.after &&
                              (stored->expires || !stored->lease.empty()) && !loses_lease(*stored);
    return planned_operation(options_.prefix + change.rest, stored, change.after, keeps_expiry);
}

// Such files often hold secrets that were never meant to leave the machine.
void hide_ignored_by_git(const FolderOptions& options, const FolderFiles& files, SyncPlan& plan) {
    std::vector<std::string> paths;
    paths.reserve(files.size());
    for (const auto& [rest, bytes] : files) {
        paths.push_back(rest);
    }
    for (const FileChange& change : plan.changes) {
        if (!change.after && !path_fault(change.rest)) {
            paths.push_back(change.rest);
        }
    }
    std::set<std::string> ignored = ignored_by_git(options.directory, paths);
    for (FileChange& change : plan.changes) {
        change.hides_content = ignored.contains(change.rest);
    }
    std::erase_if(ignored, [&](const std::string& rest) { return !files.contains(rest); });
    if (ignored.empty()) {
        return;
    }
    complain("warning: git ignores " + listed_paths(ignored) +
             ", but sync doesn't; to leave files out, list them in .cairnignore or use --exclude");
}

void hide_ignored_settings(const FolderOptions& options, SyncPlan& plan) {
    const std::string name = std::filesystem::path(options.file).filename();
    if (options.file != "-" && !plan.changes.empty() &&
        !ignored_by_git(options.directory, {name}).empty()) {
        complain("git ignores " + server::in_quotes(name) + ", so its values aren't shown");
        for (FileChange& change : plan.changes) {
            change.hides_content = true;
        }
    }
}

// A list that only has another layout counts as unchanged, because exports and imports give lists
// their own. A line that `echo` has ended, or a literal that TOML respells, is written again, since
// readers get its bytes. But it is no drift, because an export wouldn't change the file for it.
void match_settings(const StoredValues& values, const std::set<std::string>& toml_literals,
                    bool is_dry_run, FolderFiles& settings) {
    std::set<std::string> respelled;
    for (auto& [rest, bytes] : settings) {
        const auto stored = values.find(rest);
        if (stored == values.end() || stored->second.bytes == bytes) {
            continue;
        }
        const std::string& old = stored->second.bytes;
        Document owner;
        const bool is_same =
            is_same_setting(old, bytes) ||
            (toml_literals.contains(rest) && read_toml_literal(setting_text(old)) == bytes);
        if (is_same && parse_list_value(old, owner) != nullptr &&
            server::flag_text(old) != server::flag_text(bytes)) {
            bytes = old;
        } else if (is_same && is_dry_run) {
            respelled.insert(rest);
            bytes = old;
        }
    }
    if (!respelled.empty()) {
        complain("only white space or the spelling of a number or date differs in " +
                 listed_paths(respelled) +
                 ", which is no drift; without --dry-run, sync stores the file's text");
    }
}

// Reports the kept TTLs that the plan doesn't show: those of unchanged values, or all with --json.
void print_kept_ttls(const std::string& prefix, const FolderFiles& files,
                     const StoredValues& values, bool is_json) {
    std::set<std::string> expiring;
    for (const auto& [rest, value] : values) {
        if (value.expires && value.lease.empty() && files.contains(rest) &&
            (is_json || files.at(rest) == value.bytes)) {
            expiring.insert(prefix + rest);
        }
    }
    if (expiring.empty()) {
        return;
    }
    const std::string text = "sync keeps the TTL of " + listed_paths(expiring) +
                             "; to make a value permanent, write it with cairn set";
    if (is_json) {
        complain(text);
    } else {
        print_or_throw(text + "\n");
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

int apply_sync_plan(const SyncPlan& plan, const FolderFiles& files, const StoredValues& values,
                    const PlanOptions& options, Session& session) {
    const auto operation_at = [&](std::size_t position) { return plan.operation_at(position); };
    PlanWriter writer(options, session, {plan.changes.size(), operation_at},
                      "run the command again for the rest");
    writer.announce();
    print_changes(session, options.prefix, options.prefix, plan.changes);
    print_kept_ttls(options.prefix, files, values, session.json);
    const int status = writer.apply(counts_of(plan.changes), plan.untouched);
    const bool has_drift = status == exit_done && options.dry_run && !plan.changes.empty();
    return has_drift ? exit_condition : status;
}

}  // namespace

int sync_folder(const FolderOptions& options, FolderFiles settings,
                const std::set<std::string>& toml_literals, const PlanOptions& writing,
                Session& session) {
    Faults faults;
    Faults rule_faults;
    IgnoreRules rules(options.root(), ignore_file_name, options.excluded, rule_faults);
    FolderFiles files =
        options.file.empty() ? read_folder(options.directory, rules, faults) : std::move(settings);
    for (const auto& [rest, bytes] : files) {
        if (options.prefix.empty() && rest.empty()) {
            faults.add("a setting has an empty name");
        } else if (options.prefix.size() + rest.size() > fsm::any_name_bytes_max) {
            faults.add(server::in_quotes(rest) + ": with the prefix, the name exceeds 4096 bytes");
        }
    }
    faults.throw_if_any("nothing was changed");
    StoredValues values = read_stored_values({options.prefix}, session);
    check_exclusions(options, rules, values, files);
    std::erase_if(values, [&](const auto& value) { return rules.excludes(value.first, false); });
    if (!options.file.empty()) {
        std::erase_if(files, [&](const auto& each) { return rules.excludes(each.first, false); });
        match_settings(values, toml_literals, options.dry_run, files);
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
    SyncPlan plan(options, files, values);
    if (options.file.empty()) {
        hide_ignored_by_git(options, files, plan);
    } else if (session.shows_values) {
        hide_ignored_settings(options, plan);
    }
    return apply_sync_plan(plan, files, values, writing, session);
}

}  // namespace cairn::client
