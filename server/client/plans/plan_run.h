// Has the node preview an undo, a revert, a copy, a rename or a sync, and then apply it: in one
// transaction if that is possible, and otherwise step by step. All rules are the node's.
//
// For the main thread; blocks. Throws Failure and RequestFailure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "server/client/plans/plan_options.h"
#include "server/client/plans/plan_request.h"
#include "server/client/plans/planned_changes.h"

namespace cairn::client {

// Its arguments must outlive it.
class PlanRun {
 public:
    PlanRun(const PlanRequest& request, const PlanOptions& options, PlannedChanges& changes,
            Session& session)
        : request_(request), options_(options), changes_(changes), session_(session) {}

    // Adds all pages to the changes. The plan is of the moment `planned_at`, or else the present.
    // Returns the response that has failed, if there is one.
    std::optional<Asked> preview(std::uint64_t planned_at,
                                 const std::function<void()>& on_page = {});
    // For a preview without conflicts. It writes unless it is a dry run, and prints the summary and
    // how to undo the writes. `rest_advice` says what to do if only a part is applied. With
    // `shows_moment`, a dry run tells how to apply its plan. Returns the exit status.
    int apply(const std::string& rest_advice, bool shows_moment = false);
    // Reports a response that has failed, and returns the exit status.
    int report(const Asked& asked) const;

    bool has_written() const { return !indexes_.empty(); }

 private:
    Response<PlanPage> send(Json members, const std::string& more, bool is_write);
    // Sends the request for the page or the step after `after`. It lowers `size` as needed.
    Response<PlanPage> send_next(const std::optional<std::string>& after, PartSize& size,
                                 bool is_write);
    void add_page(const PlanPage& page);
    void add_write(const PlanPage& written);
    int summarize(bool shows_moment) const;
    // Returns none if the plan is too large for that.
    std::optional<Asked> write_whole();
    // Throws if --atomic forbids steps.
    void announce_steps() const;
    // Returns the exit status, like the next one.
    int write_steps(const std::string& rest_advice);
    int report_progress(int status, const std::string& rest_advice) const;
    int check_dry_run() const;

    const PlanRequest& request_;
    const PlanOptions& options_;
    PlannedChanges& changes_;
    Session& session_;
    std::uint64_t planned_at_ = 0;
    std::string steps_;  // of the last response
    bool needs_steps_ = false;
    bool is_read_only_ = false;
    std::optional<Asked> refusal_;
    std::vector<std::string> changed_names_;  // only while one transaction is enough
    ChangeCounts applied_;
    bool is_applied_known_ = true;        // a repeated response may lack its list
    std::vector<std::uint64_t> indexes_;  // of the transactions that were applied
};

}  // namespace cairn::client
