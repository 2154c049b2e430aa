#include "server/client/files/sync.h"

#include <algorithm>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "fsm/limits.h"
#include "fsm/text.h"
#include "fsm/transaction.h"
#include "server/base/base64.h"
#include "server/base/byte_size.h"
#include "server/base/printable.h"
#include "server/client/failure.h"
#include "server/client/files/change.h"
#include "server/client/files/exclude_checks.h"
#include "server/client/files/folder_reader.h"
#include "server/client/files/folder_writer.h"
#include "server/client/files/git_ignored.h"
#include "server/client/files/sync_forecast.h"
#include "server/client/listing.h"
#include "server/client/output.h"
#include "server/client/reason.h"
#include "server/client/request.h"
#include "server/client/text.h"

namespace cairn::client {
namespace {

constexpr std::size_t sync_operations_max = fsm::transaction_operations_max;

// No value ever has this index.
constexpr std::uint64_t impossible_index = (std::uint64_t{1} << 53U) - 1;

// The operations for one change. Their JSON is made when it is sent, which halves the memory.
struct SyncStep {
    const FileChange* change = nullptr;
    const StoredValue* stored = nullptr;  // null: the value is created
    bool keeps_expiry = false;
    std::size_t json_bytes = 0;

    // `prev_index` returns the old value, and a transaction can't return many large ones.
    bool needs_check() const {
        return stored != nullptr && change->after &&
               stored->bytes.size() > fsm::returned_bytes_max / sync_operations_max;
    }
};

// What a dry run sends instead of a file: it takes as much space in JSON, but reveals no secret.
std::string placeholder_for(std::string_view bytes) {
    std::string placeholder(bytes.size(), '\xff');
    if (fsm::is_valid_utf8(bytes)) {
        std::ranges::transform(bytes, placeholder.begin(), [](char byte) {
            return static_cast<unsigned char>(byte) < ' ' || byte == '"' || byte == '\\' ? byte
                                                                                         : 'x';
        });
    }
    return placeholder;
}

void set_value(Json& operation, std::string_view bytes) {
    std::size_t escape_bytes = 0;
    for (const char byte : bytes) {
        const bool is_short =
            std::string_view("\b\t\n\f\r\"\\").find(byte) != std::string_view::npos;
        escape_bytes += is_short ? 1U : static_cast<unsigned char>(byte) < ' ' ? 5U : 0U;
    }
    if (escape_bytes <= bytes.size() / 2) {
        set_bytes(operation, "value", bytes);
        return;
    }
    // As text, a file of zeros would take six times its size.
    std::string base64;
    server::append_base64(bytes, base64);
    operation["value_base64"] = std::move(base64);
}

// JSON objects, separated by commas. With `must_fail`, their condition can't hold.
std::string operations_of(const SyncStep& step, const Options& options, bool must_fail) {
    const FileChange& change = *step.change;
    const std::uint64_t index = must_fail                ? impossible_index
                                : step.stored != nullptr ? step.stored->index
                                                         : 0;
    std::string operations;
    Json operation = with_bytes("name", options.name + change.rest);
    if (step.needs_check()) {
        Json check = operation;
        check["index"] = index;
        operations = Json{{"check", std::move(check)}}.dump() + ",";
    } else if (index == 0) {
        operation["create"] = true;
    } else {
        operation["prev_index"] = index;
    }
    if (step.keeps_expiry) {
        operation["keep_expiry"] = true;
    }
    if (change.after) {
        set_value(operation, options.dry_run ? placeholder_for(*change.after) : *change.after);
    }
    operations += change.after ? R"({"put":)" : R"({"delete":)";
    operations += operation.dump();
    operations += '}';
    return operations;
}

Growth growth_of(const SyncStep& step, const std::string& prefix) {
    Growth growth{.name = prefix + step.change->rest};
    const auto counted = [&](std::string_view bytes, std::string_view lease) {
        return static_cast<std::int64_t>(fsm::value_overhead_bytes + growth.name.size() +
                                         bytes.size() + lease.size());
    };
    if (step.change->after) {
        growth.bytes = counted(*step.change->after, step.keeps_expiry ? step.stored->lease : "");
    }
    if (step.stored != nullptr) {
        growth.bytes -= counted(step.stored->bytes, step.stored->lease);
    }
    return growth;
}

struct SyncPlan {
    std::vector<FileChange> changes;  // by name
    std::vector<SyncStep> steps;      // in the order of writing
    Untouched untouched;
};

class SyncPlanner {
 public:
    SyncPlanner(const Options& options, const FolderFiles& files, const StoredValues& values)
        : options_(options), files_(files), values_(values) {}

    // It has views of the files and values.
    SyncPlan plan() const;

 private:
    // Such a value would be deleted with its lease, although it has a file.
    bool loses_lease(const StoredValue& value) const {
        if (!options_.prune || value.lease.empty() || !value.lease.starts_with(options_.name)) {
            return false;
        }
        const std::string rest = value.lease.substr(options_.name.size());
        return values_.contains(rest) && !files_.contains(rest);
    }
    std::string note_for(const StoredValue& value, bool is_deleted) const;
    SyncStep step_for(const FileChange& change) const;

    const Options& options_;
    const FolderFiles& files_;
    const StoredValues& values_;
};

SyncPlan SyncPlanner::plan() const {
    SyncPlan plan;
    for (const auto& [rest, bytes] : files_) {
        const auto found = values_.find(rest);
        if (found == values_.end()) {
            plan.changes.push_back({rest, std::nullopt, bytes});
        } else if (found->second.bytes != bytes || loses_lease(found->second)) {
            plan.changes.push_back(
                {rest, found->second.bytes, bytes, note_for(found->second, false)});
        } else {
            ++plan.untouched.equal;
        }
    }
    for (const auto& [rest, value] : values_) {
        if (!files_.contains(rest) && options_.prune) {
            plan.changes.push_back({rest, value.bytes, std::nullopt, note_for(value, true)});
        } else if (!files_.contains(rest)) {
            ++plan.untouched.extra;
        }
    }
    std::ranges::sort(plan.changes, {}, &FileChange::rest);
    plan.steps.reserve(plan.changes.size());
    for (const FileChange& change : plan.changes) {
        plan.steps.push_back(step_for(change));
    }
    // The largest value goes first, so that nothing is written if it is too large. Deletions come
    // last, and leases after their values.
    const auto largest = std::ranges::max_element(plan.changes, {}, [](const FileChange& change) {
        return change.after ? change.after->size() + 1 : 0;
    });
    const auto rank_of = [&](const FileChange& change) {
        if (change.after) {
            return &change == &*largest ? 0 : 1;
        }
        return values_.at(change.rest).lease.empty() ? 3 : 2;
    };
    std::ranges::sort(plan.steps, {}, [&](const SyncStep& step) {
        return std::pair(rank_of(*step.change), step.change);
    });
    return plan;
}

std::string SyncPlanner::note_for(const StoredValue& value, bool is_deleted) const {
    if (!value.lease.empty()) {
        return fmt::format(" ({} the lease {})",
                           is_deleted           ? "has"
                           : loses_lease(value) ? "loses"
                                                : "keeps",
                           server::in_quotes(value.lease));
    }
    return !value.expires ? "" : is_deleted ? " (has an expiry)" : " (keeps its expiry)";
}

SyncStep SyncPlanner::step_for(const FileChange& change) const {
    SyncStep step{.change = &change};
    if (change.before) {
        const StoredValue& value = values_.at(change.rest);
        step.stored = &value;
        step.keeps_expiry =
            change.after && (value.expires || !value.lease.empty()) && !loses_lease(value);
    }
    step.json_bytes = operations_of(step, options_, false).size();
    return step;
}

class SyncWriter {
 public:
    SyncWriter(Options options, Endpoints& endpoints, std::span<const SyncStep> steps)
        : options_(std::move(options)), endpoints_(endpoints), left_(steps), total_(steps.size()) {
        options_.verb = Verb::transact;
    }

    // Says so if the change needs several transactions. False: --atomic forbids that.
    bool announce() const;
    // A dry run sends the same transactions, each with a condition that can't hold: a node checks
    // rights and sizes first. Returns the exit status.
    int write();
    std::uint64_t index() const { return index_; }

 private:
    // How many of the steps fit into one transaction; at least one.
    std::size_t fitting(std::span<const SyncStep> steps) const;
    Asked send(std::span<const SyncStep> steps);
    bool is_read_only();
    int fail_with(const Asked& asked, std::span<const SyncStep> sent) const;

    Options options_;
    Endpoints& endpoints_;
    std::span<const SyncStep> left_;
    const std::size_t total_;
    // What nodes accept unless they have a smaller --max-value-bytes, which shows as status 413.
    std::size_t body_bytes_max_ = std::size_t{6} << 20U;
    std::uint64_t index_ = 0;
};

std::size_t SyncWriter::fitting(std::span<const SyncStep> steps) const {
    std::size_t operations = 0;
    std::size_t bytes = 0;
    for (std::size_t i = 0; i < steps.size(); ++i) {
        operations += steps[i].needs_check() ? 2U : 1U;
        bytes += steps[i].json_bytes + 1;
        if (i > 0 && (operations > sync_operations_max || bytes > body_bytes_max_)) {
            return i;
        }
    }
    return steps.size();
}

bool SyncWriter::announce() const {
    std::size_t count = 0;
    for (auto steps = left_; !steps.empty(); steps = steps.subspan(fitting(steps))) {
        ++count;
    }
    if (count > 1) {
        complain(fmt::format(
            "{} changes are too many or too large for one transaction{}", left_.size(),
            options_.atomic
                ? ", which --atomic requires; nothing was changed"
                : fmt::format("; they take {}, and readers can see the steps in between", count)));
    }
    return count <= 1 || !options_.atomic;
}

Asked SyncWriter::send(std::span<const SyncStep> steps) {
    std::string body = R"({"operations":[)";
    for (const SyncStep& step : steps) {
        body += operations_of(step, options_, options_.dry_run && &step == &steps.front());
        body += &step == &steps.back() ? "]}" : ",";
    }
    options_.idempotency_key = options_.dry_run ? "" : new_idempotency_key();
    return endpoints_.ask(make_question(options_, std::move(body)),
                          options_.dry_run ? Repeat::harmless : Repeat::keyed);
}

// Whether the token may write none of the names. A sample decides, because each refusal is a line
// in the audit log.
bool SyncWriter::is_read_only() {
    constexpr std::size_t samples_max = 8;
    const std::size_t samples = std::min(samples_max, left_.size());
    for (std::size_t i = 0; i < samples; ++i) {
        const std::size_t at = i * (left_.size() - 1) / std::max<std::size_t>(samples - 1, 1);
        if (send(left_.subspan(at, 1)).reply.status != 403) {
            return false;
        }
    }
    return left_.size() == total_;
}

int SyncWriter::write() {
    std::vector<std::vector<Growth>> rehearsed;
    while (!left_.empty()) {
        const std::span<const SyncStep> sent = left_.first(fitting(left_));
        const Asked asked = send(sent);
        if (options_.dry_run && asked.reply.status == 412) {
            rehearsed.emplace_back();
            for (const SyncStep& step : sent) {
                rehearsed.back().push_back(growth_of(step, options_.name));
            }
            left_ = left_.subspan(sent.size());
        } else if (options_.dry_run && asked.reply.status == 403 && is_read_only()) {
            // Such tokens are meant for previews and for detecting drift.
            complain("warning: this token may not write the values; the real run needs another");
            return exit_done;
        } else if (asked.verdict.exit_status == exit_done) {
            index_ = number_of(parse_json(asked.reply.body), "index");
            if (index_ == 0) {
                return foreign_answer(asked);
            }
            left_ = left_.subspan(sent.size());
        } else if (asked.reply.status == 413 && !asked.verdict.unknown && sent.size() > 1 &&
                   problem_reason(asked.reply) != Reason::value_too_large) {
            body_bytes_max_ = 0;
            for (const SyncStep& step : sent) {
                body_bytes_max_ += (step.json_bytes + 1) / 2;
            }
            if (!announce()) {
                return exit_refused;
            }
        } else {
            return fail_with(asked, sent);
        }
    }
    return forecast_quotas(options_, endpoints_, rehearsed);
}

int SyncWriter::fail_with(const Asked& asked, std::span<const SyncStep> sent) const {
    const std::size_t applied = options_.dry_run ? 0 : total_ - left_.size();
    const Json answer = parse_json(asked.reply.body);
    int status = exit_done;
    if (asked.reply.status == 412 && !asked.verdict.unknown) {
        std::string names;
        for (const Json& failure : member_of(answer, "failed")) {
            names += (names.empty() ? "" : ", ") + server::in_quotes(name_of(failure));
        }
        status = fail(options_, asked, "somebody else has changed " + names + " meanwhile");
    } else if (const FileChange& first = *sent.front().change;
               asked.reply.status == 413 && !asked.verdict.unknown && first.after) {
        status =
            fail(options_, asked,
                 fmt::format("{} has {}: {}", server::in_quotes(first.rest),
                             server::byte_size_text(first.after->size()), asked.verdict.reason));
    } else {
        status = fail(options_, asked);
    }
    if (applied > 0) {
        complain(fmt::format("{} of {} changes were applied; run the command again for the rest",
                             applied, total_));
    } else if (!asked.verdict.unknown) {
        complain("nothing was changed");
    }
    // That status promises that nothing was changed.
    return applied > 0 && status == exit_unavailable ? exit_refused : status;
}

// Such files often hold secrets that were never meant to leave the machine.
void hide_ignored_by_git(const Options& options, const FolderFiles& files, SyncPlan& plan) {
    std::vector<std::string> paths;
    paths.reserve(files.size());
    for (const auto& [rest, bytes] : files) {
        paths.push_back(rest);
    }
    for (const FileChange& change : plan.changes) {
        if (!change.after && path_fault(change.rest).empty()) {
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

}  // namespace

int sync_folder(const Options& options, Endpoints& endpoints) {
    Faults faults;
    Faults rule_faults;
    IgnoreRules rules(options.directory, ignore_file_name, options.excluded, rule_faults);
    const FolderFiles files = read_folder(options.directory, rules, faults);
    for (const auto& [rest, bytes] : files) {
        if (options.name.size() + rest.size() > fsm::any_name_bytes_max) {
            faults.add(server::in_quotes(rest) + ": with the prefix, the name exceeds 4096 bytes");
        }
    }
    if (!faults.empty()) {
        faults.report("nothing was changed");
        return exit_refused;
    }
    StoredValues values;
    if (const int status = read_stored_values(options, endpoints, values); status != exit_done) {
        return status;
    }
    if (!check_exclusions(options, rules, values)) {
        return exit_usage;
    }
    std::erase_if(values, [&](const auto& value) { return rules.excludes(value.first, false); });
    if (!rule_faults.empty()) {
        rule_faults.report("nothing was changed");
        return exit_refused;
    }
    // Most likely a volume that isn't mounted, or a checkout that has failed.
    if (options.prune && files.empty() && !values.empty() && !options.allow_empty) {
        complain(server::printable(options.directory) +
                 " has no files, so --prune would delete every value; if you want that, add "
                 "--allow-empty");
        return exit_refused;
    }
    SyncPlan plan = SyncPlanner(options, files, values).plan();
    hide_ignored_by_git(options, files, plan);
    SyncWriter writer(options, endpoints, plan.steps);
    if (!writer.announce() ||
        !print_changes(options, options.name, plan.changes, !options.keys_only)) {
        return exit_refused;
    }
    const int status = writer.write();
    return status != exit_done
               ? status
               : print_summary(options, plan.changes, plan.untouched, writer.index());
}

}  // namespace cairn::client
