#include "server/client/files/sync.h"

#include <algorithm>
#include <span>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
#include "fsm/transaction.h"
#include "server/base/byte_size.h"
#include "server/base/printable.h"
#include "server/client/failure.h"
#include "server/client/files/change.h"
#include "server/client/files/folder_reader.h"
#include "server/client/listing.h"
#include "server/client/output.h"
#include "server/client/request.h"
#include "server/client/text.h"

namespace cairn::client {
namespace {

constexpr std::size_t sync_operations_max = fsm::transaction_operations_max;

// The operations for one change.
struct SyncStep {
    const FileChange* change = nullptr;
    std::string operations;  // JSON, separated by commas
    std::size_t operation_count = 1;
};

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
    Json operation = with_bytes("name", options_.name + change.rest);
    if (!change.before) {
        operation["create"] = true;
    } else {
        const StoredValue& value = values_.at(change.rest);
        // `prev_index` returns the old value, and a transaction can't return many large ones.
        if (change.after && value.bytes.size() > fsm::returned_bytes_max / sync_operations_max) {
            Json check = operation;
            check["index"] = value.index;
            step.operations = Json{{"check", std::move(check)}}.dump() + ",";
            ++step.operation_count;
        } else {
            operation["prev_index"] = value.index;
        }
        if (change.after && (value.expires || !value.lease.empty()) && !loses_lease(value)) {
            operation["keep_expiry"] = true;
        }
    }
    if (change.after) {
        set_bytes(operation, "value", *change.after);
    }
    step.operations += Json{{change.after ? "put" : "delete", std::move(operation)}}.dump();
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
    // Returns the exit status.
    int write();
    std::uint64_t index() const { return index_; }

 private:
    // How many of the steps fit into one transaction; at least one.
    std::size_t fitting(std::span<const SyncStep> steps) const;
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
        operations += steps[i].operation_count;
        bytes += steps[i].operations.size() + 1;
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

int SyncWriter::write() {
    while (!left_.empty()) {
        const std::span<const SyncStep> sent = left_.first(fitting(left_));
        std::string body = R"({"operations":[)";
        for (const SyncStep& step : sent) {
            body += step.operations + (&step == &sent.back() ? "]}" : ",");
        }
        const std::size_t body_bytes = body.size();
        options_.idempotency_key = new_idempotency_key();
        const Asked asked = endpoints_.ask(make_question(options_, std::move(body)), Repeat::keyed);
        if (asked.verdict.exit_status == exit_done) {
            index_ = number_of(parse_json(asked.reply.body), "index");
            if (index_ == 0) {
                return foreign_answer(asked);
            }
            left_ = left_.subspan(sent.size());
        } else if (asked.reply.status == 413 && !asked.verdict.unknown && sent.size() > 1 &&
                   !asked.verdict.reason.starts_with("The value is too large")) {
            body_bytes_max_ = body_bytes / 2;
            if (!announce()) {
                return exit_refused;
            }
        } else {
            return fail_with(asked, sent);
        }
    }
    return exit_done;
}

int SyncWriter::fail_with(const Asked& asked, std::span<const SyncStep> sent) const {
    const std::size_t applied = total_ - left_.size();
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

}  // namespace

int sync_folder(const Options& options, Endpoints& endpoints) {
    Faults faults;
    const FolderFiles files = read_folder(options.directory, faults);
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
    // Most likely a volume that isn't mounted, or a checkout that has failed.
    if (options.prune && files.empty() && !values.empty() && !options.allow_empty) {
        complain(server::printable(options.directory) +
                 " has no files, so --prune would delete every value; if you want that, add "
                 "--allow-empty");
        return exit_refused;
    }
    const SyncPlan plan = SyncPlanner(options, files, values).plan();
    SyncWriter writer(options, endpoints, plan.steps);
    if (!writer.announce() ||
        !print_changes(options, options.name, plan.changes, !options.keys_only)) {
        return exit_refused;
    }
    const int status = options.dry_run ? exit_done : writer.write();
    return status != exit_done
               ? status
               : print_summary(options, plan.changes, plan.untouched, writer.index());
}

}  // namespace cairn::client
