#include "server/client/history/plan_run.h"

#include <algorithm>
#include <cctype>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "fsm/transaction.h"
#include "server/base/printable.h"
#include "server/base/shell_word.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/history/local_plan.h"
#include "server/client/history/plan_json.h"
#include "server/client/history/plan_requests.h"
#include "server/client/history/planned_changes.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/plan/planner.h"

namespace cairn::client {
namespace {

// A node reads each index for each page of the preview and for the write, within its timeout.
constexpr std::uint64_t node_indexes_max = 100;
// A page of a preview ends after so many values, and a write would look at all of them at once.
constexpr std::size_t node_examined_max = 100'000;

std::uint64_t index_count(const plan::Undo& undo) {
    std::uint64_t count = 0;
    for (const auto [first, last] : undo.ranges) {
        count += last - first + 1;
    }
    return count;
}

// Turns a sentence of the planner into the style of the command line.
std::string as_message(std::string_view detail) {
    std::string text = server::printable(detail.substr(0, detail.find_last_not_of('.') + 1));
    if (!text.empty()) {
        text.front() = static_cast<char>(std::tolower(static_cast<unsigned char>(text.front())));
    }
    return text;
}

// The dry run of a revert of the innermost folder that has both names, as a printable command.
// Without such a folder it is advice instead, because --all would take back everybody's changes.
std::string revert_line(const Session& session, std::string_view first, std::string_view last,
                        std::uint64_t index) {
    const std::string_view common(first.begin(), std::ranges::mismatch(first, last).in1);
    const std::string_view folder = common.substr(0, common.rfind('/') + 1);
    const std::string words = fmt::format("--to {} --dry-run{}", index, session.connection.words);
    if (folder.empty()) {
        return server::printable(
            fmt::format("cairn revert FOLDER {} for each folder, or cairn get NAME --at {}{} for "
                        "the earlier value of a name",
                        words, index, session.connection.words));
    }
    return server::printable(
        folder.starts_with('-')
            ? fmt::format("cairn revert {} -- {}", words, server::shell_word(folder))
            : fmt::format("cairn revert {} {}", server::shell_word(folder), words));
}

class PlanRun {
 public:
    PlanRun(const plan::Request& request, const PlanOptions& options, Session& session)
        : request_(request), options_(options), session_(session), changes_(session) {}

    int run();

 private:
    // Returns false, before it has printed anything, if this process must make the plan instead.
    bool read_node_plan();
    void make_own_plan();
    bool undoes_the_future() const;
    void add(const plan::Item& item);
    // Throws, unless it is fine that there is nothing to plan for.
    void fail_without_values(const std::string& detail) const;
    int report_conflicts() const;
    void fail_if_all_left_out() const;
    bool fits_node() const;
    int write();
    std::string revert_advice() const;
    std::string rest_advice() const;

    const plan::Request& request_;
    // Exactly one of these three is set.
    const plan::Undo* undo_ = std::get_if<plan::Undo>(&request_.action);
    const plan::Revert* revert_ = std::get_if<plan::Revert>(&request_.action);
    const plan::Copy* copy_ = std::get_if<plan::Copy>(&request_.action);
    PlanOptions options_;
    Session& session_;
    PlannedChanges changes_;
    const PlannedChanges::Totals& totals_ = changes_.totals();
    std::uint64_t planned_at_ = 0;  // 0: the plan isn't the node's
};

int PlanRun::run() {
    if (const std::optional<plan::Problem> problem = plan::check(request_)) {
        throw Failure(as_message(problem->detail), exit_usage);
    }
    const int status = report_failures(session_, [this] {
        if (!read_node_plan()) {
            changes_.clear();
            planned_at_ = 0;
            make_own_plan();
        }
        return exit_done;
    });
    if (status != exit_done) {
        return status == exit_refused && undoes_the_future() ? exit_not_found : status;
    }
    if (totals_.conflict_count > 0) {
        return report_conflicts();
    }
    changes_.print_differences();
    fail_if_all_left_out();
    if (totals_.existing_count > 0) {
        complain("to replace the targets with other content too, add --overwrite");
    }
    return write();
}

// A node refuses such an index, but no value was changed at it either.
bool PlanRun::undoes_the_future() const {
    if (undo_ == nullptr) {
        return false;
    }
    const auto cluster = call(session_.endpoints, GetCluster());
    return cluster && number_of(cluster->all, "commit_index") < undo_->ranges.back().last;
}

bool PlanRun::read_node_plan() {
    if (undo_ != nullptr && index_count(*undo_) > node_indexes_max) {
        return false;
    }
    std::size_t item_count = 0;
    // Ends, because each page begins after the one before.
    for (PreviewPlan preview{.request = request_, .planned_at = options_.planned_at};;) {
        const auto page = call(session_.endpoints, preview);
        const auto items = items_of(page->all, copy_ != nullptr && copy_->is_rename);
        const bool is_malformed = page.asked.reply.status == 200 && !items;
        if (!preview.after && (is_beyond_node(page.asked) || is_malformed)) {
            return false;
        }
        if (problem_reason(page.asked.reply) == Reason::no_such_value) {
            fail_without_values(page.asked.verdict.reason);
            return true;
        }
        if (!page) {
            throw RequestFailure{page.asked, {}};
        }
        if (is_malformed || (page->next && page->next <= preview.after)) {
            throw foreign_answer(page.asked);
        }
        planned_at_ = preview.planned_at = preview.after ? planned_at_ : page->index;
        changes_.add_unchanged(page->unchanged_count);
        for (const plan::Item& item : *items) {
            add(item);
        }
        if (!page->next) {
            return true;
        }
        // A node reads all undone changes again for each page, which takes too long for many.
        item_count += items->size();
        if (undo_ != nullptr && item_count > fsm::transaction_operations_max) {
            return false;
        }
        preview.after = page->next;
    }
}

void PlanRun::make_own_plan() {
    const plan::Sink sink = [this](const plan::Item& item) {
        add(item);
        return true;
    };
    const plan::Result<plan::Summary> summary =
        make_local_plan(request_, options_.planned_at, sink, session_);
    if (summary) {
        changes_.add_unchanged(summary->unchanged_count);
    } else if (summary.error().status() == 404) {
        fail_without_values(summary.error().detail);
    } else if (summary.error().reason == Reason::too_many_changes && undo_ != nullptr) {
        throw Failure(
            fmt::format("these changes are too large for the memory of this machine; use "
                        "cairn revert PREFIX --to {}",
                        undo_->ranges.front().first - 1));
    } else {
        throw Failure(as_message(summary.error().detail));
    }
}

void PlanRun::add(const plan::Item& item) {
    changes_.add(item);
    // A revert has no conflicts, so its output needn't wait for the end of a long plan.
    if (revert_ != nullptr) {
        changes_.print_differences();
    }
}

void PlanRun::fail_without_values(const std::string& detail) const {
    if (undo_ != nullptr) {
        // The planner's own advice is also for users of the API.
        throw Failure(
            as_message(detail.substr(0, detail.find(';'))) + "; cairn changes lists the indexes",
            exit_not_found);
    }
    if (copy_ != nullptr) {
        throw Failure(as_message(detail), exit_not_found);
    }
    if (const std::string name = revert_->name.value_or(revert_->prefix.value_or(""));
        !name.empty()) {
        throw Failure(
            "there are no values under " + server::in_quotes(name) + ", now or at that moment",
            exit_not_found);
    }
}

int PlanRun::report_conflicts() const {
    changes_.print_conflicts();
    if (totals_.conflict_count > PlannedChanges::conflicts_shown_max) {
        complain(fmt::format("at least {} more names {}",
                             totals_.conflict_count - PlannedChanges::conflicts_shown_max,
                             undo_ != nullptr ? "have changed since" : "have a conflict"));
    }
    if (undo_ == nullptr) {
        complain(
            totals_.existing_count > 0
                ? "nothing was changed; to replace the targets with other content, add --overwrite"
                : "nothing was changed");
        return exit_condition;
    }
    if (totals_.only_copy_count > 0) {
        complain("writes from before cluster version 26 don't record moves");
    } else if (totals_.change_count() > 0) {
        complain("to take back only the other names, add --skip-conflicts");
    }
    complain("nothing was changed; to take back the later changes too, see " + revert_advice());
    return exit_condition;
}

// That is no failure in a folder, where locks come and go.
void PlanRun::fail_if_all_left_out() const {
    const bool is_folder =
        (revert_ != nullptr && revert_->prefix) || (copy_ != nullptr && copy_->is_folder());
    if (is_folder || totals_.change_count() > 0 || totals_.untouched.left_out == 0) {
        return;
    }
    if (session_.json) {
        print_summary(session_, options_.dry_run, totals_.changes, totals_.untouched, {});
    }
    if (totals_.existing_count > 0) {
        throw Failure("nothing was changed; to replace the target, add --overwrite",
                      exit_condition);
    }
    throw Failure(
        copy_ != nullptr
            ? "nothing was changed, because the value is left out"
            : "nothing was changed, because every name that differs is left out; cairn changes "
              "--diff shows the earlier values, for cairn set; to remove a new value, use cairn "
              "delete");
}

// Whether it is worth asking the node to write the plan. It would have to make all of it again.
bool PlanRun::fits_node() const {
    const std::size_t examined_count =
        totals_.change_count() + totals_.untouched.equal + totals_.untouched.left_out;
    return planned_at_ != 0 && totals_.change_count() <= fsm::transaction_operations_max &&
           examined_count <= node_examined_max;
}

int PlanRun::write() {
    // A reviewed plan without changes can be outdated too.
    const bool needs_node = totals_.change_count() > 0 || options_.planned_at != 0;
    options_.planned_at = copy_ != nullptr ? planned_at_ : 0;
    // A dry run must count transactions as the node would, and that needs no checks for a copy.
    PlanWriter writer(options_, session_, changes_.operations(!options_.dry_run || !fits_node()),
                      rest_advice());
    if (!options_.dry_run && needs_node && fits_node()) {
        const auto applied =
            call(session_.endpoints, ApplyPlan{request_, planned_at_, options_.comment});
        if (!is_beyond_node(applied.asked)) {
            return writer.report_outcome(applied.asked, applied->index, totals_.changes,
                                         totals_.untouched);
        }
    }
    writer.free_space_first();
    writer.announce();
    const int status = writer.apply(totals_.changes, totals_.untouched);
    // exit_condition promises that nothing was changed.
    return status == exit_condition && writer.has_written() ? exit_refused : status;
}

std::string PlanRun::revert_advice() const {
    return revert_line(session_, totals_.first_name, totals_.last_name,
                       undo_->ranges.front().first - 1);
}

std::string PlanRun::rest_advice() const {
    if (undo_ != nullptr) {
        return "for the rest, see " + revert_advice();
    }
    return "run the command again for the rest" +
           (revert_ != nullptr ? fmt::format(", with --to {}", revert_->to) : "");
}

}  // namespace

int run_plan(const plan::Request& request, const PlanOptions& options, Session& session) {
    return PlanRun(request, options, session).run();
}

}  // namespace cairn::client
