#include "server/client/files/sync.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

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
#include "server/client/terminal/failure.h"
#include "server/client/terminal/faults.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/client/values/change.h"
#include "server/client/values/listing.h"
#include "server/client/values/plan_writer.h"

namespace cairn::client {
namespace {

fsm::ValueType type_in(const FileSettings& settings, const std::string& rest) {
    const auto found = settings.types.find(rest);
    return found == settings.types.end() ? fsm::ValueType::unknown : found->second;
}

std::string expiry_note(const StoredValue& value, bool is_deleted) {
    if (!value.lease.empty()) {
        return fmt::format(" ({} the lease {})", is_deleted ? "has" : "loses",
                           server::in_quotes(value.lease));
    }
    return !value.expires ? "" : is_deleted ? " (has an expiry)" : " (loses its expiry)";
}

// Refers to the files and values, which must outlive it.
class SyncPlan {
 public:
    // May ask the cluster which values are leases.
    SyncPlan(const FolderOptions& options, const FileSettings& files, const StoredValues& values,
             Session& session);

    // `position` counts in the order of writing.
    BatchOperation operation_at(std::size_t position) const;

    std::vector<FileChange> changes;              // by name
    std::map<std::string, const char*> left_out;  // the reason, by the rest of the name
    Untouched untouched{.extra = 0};

 private:
    void add_stored(const std::string& rest, const StoredValue& value);
    // Returns why the value must not be written or deleted, or else null.
    const char* protection_of(const std::string& rest, const StoredValue& value);

    const FolderOptions& options_;
    const FileSettings& files_;
    const StoredValues& values_;
    Session& session_;
    std::optional<std::set<std::string>> leases_;  // a sync without differences doesn't read them
    std::vector<const FileChange*> order_;         // of writing
};

SyncPlan::SyncPlan(const FolderOptions& options, const FileSettings& files,
                   const StoredValues& values, Session& session)
    : options_(options), files_(files), values_(values), session_(session) {
    for (const auto& [rest, bytes] : files_.values) {
        if (!values_.contains(rest)) {
            changes.push_back({rest, std::nullopt, bytes});
        }
    }
    for (const auto& [rest, value] : values_) {
        add_stored(rest, value);
    }
    untouched.left_out = left_out.size();
    std::ranges::sort(changes, {}, &FileChange::rest);
    for (const FileChange& change : changes) {
        order_.push_back(&change);
    }
    // The largest value goes first, so that nothing is written if a proxy refuses it. Deletions
    // come last.
    const auto largest = std::ranges::max_element(changes, {}, [](const FileChange& change) {
        return change.after ? change.after->size() + 1 : 0;
    });
    std::ranges::sort(order_, {}, [&](const FileChange* change) {
        return std::pair(!change->after ? 2 : change == &*largest ? 0 : 1, change);
    });
}

void SyncPlan::add_stored(const std::string& rest, const StoredValue& value) {
    const auto file = files_.values.find(rest);
    const bool has_file = file != files_.values.end();
    const bool changes_type = fsm::are_different(value.type, type_in(files_, rest));
    if (has_file && file->second == value.bytes && !changes_type && !value.expires &&
        value.lease.empty()) {
        ++untouched.equal;
    } else if (const char* const reason = protection_of(rest, value)) {
        if (has_file || options_.prune) {
            left_out[rest] = reason;
        }
    } else if (has_file) {
        const char* const type_note = !changes_type ? ""
                                      : value.type == fsm::ValueType::other
                                          ? " (becomes a string)"
                                          : " (is no longer a string)";
        changes.push_back({rest, value.bytes, file->second, type_note + expiry_note(value, false)});
    } else if (options_.prune) {
        changes.push_back({rest, value.bytes, std::nullopt, expiry_note(value, true)});
    } else {
        ++*untouched.extra;
    }
}

const char* SyncPlan::protection_of(const std::string& rest, const StoredValue& value) {
    if (fsm::is_reserved(options_.prefix + rest)) {
        return "is a lease of the etcd API";
    }
    if (value.is_lock) {
        return "is a lock";
    }
    if (!leases_) {
        leases_ = read_leases(options_.prefix, session_);
    }
    return leases_->contains(rest) ? "is the lease of other values" : nullptr;
}

BatchOperation SyncPlan::operation_at(std::size_t position) const {
    const FileChange& change = *order_[position];
    const StoredValue* const stored = change.before ? &values_.at(change.rest) : nullptr;
    BatchOperation operation =
        planned_operation(options_.prefix + change.rest, stored, change.after);
    operation.type = type_in(files_, change.rest);
    return operation;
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

void print_left_out(const std::string& prefix, const SyncPlan& plan, bool is_json) {
    for (const auto& [rest, reason] : plan.left_out) {
        Json line{{"change", "left_out"}};
        set_bytes(line, "name", prefix + rest);
        line["reason"] = reason;
        print_or_throw(
            is_json ? json_line(line.dump())
                    : fmt::format("left out {} ({})\n", server::printable(prefix + rest), reason));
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

int apply_sync_plan(const SyncPlan& plan, const PlanOptions& options, Session& session) {
    const auto operation_at = [&](std::size_t position) { return plan.operation_at(position); };
    PlanWriter writer(options, session, {plan.changes.size(), operation_at},
                      "run the command again for the rest");
    writer.announce();
    print_changes(session, options.prefix, options.prefix, plan.changes);
    print_left_out(options.prefix, plan, session.json);
    const int status = writer.apply(counts_of(plan.changes), plan.untouched);
    const bool has_drift = status == exit_done && options.dry_run && !plan.changes.empty();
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
    StoredValues values = read_stored_values({options.prefix}, session);
    check_exclusions(options, rules, values, files);
    std::erase_if(values, [&](const auto& value) { return rules.excludes(value.first, false); });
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
    SyncPlan plan(options, settings, values, session);
    if (options.file.empty()) {
        hide_ignored_by_git(options, files, plan);
    } else if (session.shows_values) {
        hide_ignored_settings(options, plan);
    }
    return apply_sync_plan(plan, writing, session);
}

}  // namespace cairn::client
