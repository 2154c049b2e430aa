#include "server/client/history/plan_command.h"

#include <algorithm>
#include <cctype>
#include <string_view>

#include <spdlog/fmt/fmt.h>

#include "server/base/printable.h"
#include "server/base/shell_word.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/plans/plan_run.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

PlanRequest request_for(const UndoAction& undo) {
    PlanRequest request{"/v1/undo", {{"skip_conflicts", undo.skips_conflicts}}};
    for (const auto [first, last] : undo.ranges) {
        request.members["indexes"].push_back(fmt::format("{}-{}", first, last));
    }
    return request;
}

PlanRequest request_for(const RevertAction& revert) {
    PlanRequest request{"/v1/revert", {{"to", revert.to}}};
    if (revert.prefix == "") {
        request.members["all"] = true;
    } else if (revert.prefix) {
        set_bytes(request.members, "prefix", *revert.prefix);
    }
    if (revert.name) {
        set_bytes(request.members, "name", *revert.name);
    }
    return request;
}

PlanRequest request_for(const CopyAction& copy) {
    PlanRequest request{copy.is_rename ? "/v1/rename" : "/v1/copy",
                        {{"overwrite", copy.overwrites}, {"prune", copy.prunes}}};
    set_bytes(request.members, "from", copy.from);
    set_bytes(request.members, "to", copy.to);
    return request;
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

class PlanCommand {
 public:
    PlanCommand(const PlanAction& action, const PlanRequest& request, const PlanOptions& options,
                Session& session)
        : action_(action),
          options_(options),
          session_(session),
          run_(request, options, changes_, session) {}

    int run();

 private:
    int report_failed_preview(const Asked& asked) const;
    bool undoes_the_future() const;
    [[noreturn]] void fail_without_values(const std::string& detail) const;
    int report_conflicts() const;
    void fail_if_all_left_out() const;
    std::string revert_advice() const;
    std::string rest_advice() const;

    const PlanAction& action_;
    // Exactly one of these three is set.
    const UndoAction* undo_ = std::get_if<UndoAction>(&action_);
    const RevertAction* revert_ = std::get_if<RevertAction>(&action_);
    const CopyAction* copy_ = std::get_if<CopyAction>(&action_);
    const PlanOptions& options_;
    Session& session_;
    PlannedChanges changes_{session_};
    const PlannedChanges::Totals& totals_ = changes_.totals;
    PlanRun run_;
};

int PlanCommand::run() {
    const std::optional<Asked> failed = run_.preview(options_.planned_at, [this] {
        // A revert has no conflicts, so its output needn't wait for the end of a long plan.
        if (revert_ != nullptr) {
            changes_.print_differences();
        }
    });
    if (failed) {
        return report_failed_preview(*failed);
    }
    if (totals_.conflict_count > 0) {
        return report_conflicts();
    }
    changes_.print_differences();
    fail_if_all_left_out();
    if (totals_.existing_count > 0) {
        complain("to replace the targets with other content too, add --overwrite");
    }
    const int status = run_.apply(rest_advice(), copy_ != nullptr);
    // exit_condition promises that nothing was changed.
    return status == exit_condition && run_.has_written() ? exit_refused : status;
}

int PlanCommand::report_failed_preview(const Asked& asked) const {
    if (problem_reason(asked.reply) == Reason::no_such_value) {
        fail_without_values(asked.verdict.reason);
    }
    // The node finds the mistakes in the two names of a copy.
    if (copy_ != nullptr && asked.reply.status == 400) {
        fail(session_, asked, as_message(asked.verdict.reason));
        return exit_usage;
    }
    const int status = run_.report(asked);
    return status == exit_refused && undoes_the_future() ? exit_not_found : status;
}

// A node refuses such an index, but no value was changed at it either.
bool PlanCommand::undoes_the_future() const {
    if (undo_ == nullptr) {
        return false;
    }
    const auto cluster = call(session_.endpoints, GetCluster());
    return cluster && number_of(cluster->all, "commit_index") < undo_->ranges.back().last;
}

void PlanCommand::fail_without_values(const std::string& detail) const {
    if (undo_ != nullptr) {
        // The planner's own advice is also for users of the API.
        throw Failure(
            as_message(detail.substr(0, detail.find(';'))) + "; cairn changes lists the indexes",
            exit_not_found);
    }
    if (copy_ != nullptr) {
        throw Failure(as_message(detail), exit_not_found);
    }
    throw Failure("there are no values under " +
                      server::in_quotes(revert_->name.value_or(revert_->prefix.value_or(""))) +
                      ", now or at that moment",
                  exit_not_found);
}

int PlanCommand::report_conflicts() const {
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
    } else if (totals_.changes.sum() > 0) {
        complain("to take back only the other names, add --skip-conflicts");
    }
    complain("nothing was changed; to take back the later changes too, see " + revert_advice());
    return exit_condition;
}

// That is no failure in a folder, where locks come and go.
void PlanCommand::fail_if_all_left_out() const {
    const bool is_folder =
        (revert_ != nullptr && revert_->prefix) || (copy_ != nullptr && copy_->is_folder());
    if (is_folder || totals_.changes.sum() > 0 || totals_.untouched.left_out == 0) {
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

std::string PlanCommand::revert_advice() const {
    return revert_line(session_, totals_.first_name, totals_.last_name,
                       undo_->ranges.front().first - 1);
}

std::string PlanCommand::rest_advice() const {
    if (undo_ != nullptr) {
        return "for the rest, see " + revert_advice();
    }
    return "run the command again for the rest" +
           (revert_ != nullptr ? fmt::format(", with --to {}", revert_->to) : "");
}

}  // namespace

int run_plan(const PlanAction& action, bool restores_ttls, const PlanOptions& options,
             Session& session) {
    PlanRequest request = std::visit([](const auto& each) { return request_for(each); }, action);
    request.members["restore_ttls"] = restores_ttls;
    return PlanCommand(action, request, options, session).run();
}

}  // namespace cairn::client
