// Applies changes that were planned from what was read before, as sync, undo and copy do. Each
// has a condition, so that no newer change is overwritten.
//
// For the main thread; blocks. Failures are reported on standard error.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/client/api/value_requests.h"
#include "server/client/session/session.h"
#include "server/client/values/batch_writer.h"
#include "server/client/values/change.h"
#include "server/client/values/quota_forecast.h"

namespace cairn::client {

// Replaces `stored` with `value`. Null and none mean that the name doesn't exist.
BatchOperation planned_operation(std::string name, const StoredValue* stored,
                                 std::optional<std::string_view> value);

struct PlanOptions {
    std::string prefix;  // all names start with it
    bool dry_run = false;
    bool atomic = false;           // refuses a plan that needs several transactions
    std::string comment;           // of every transaction
    std::uint64_t planned_at = 0;  // the moment of a copy's plan; 0: the present
};

class PlanWriter {
 public:
    // `rest_advice` says what to do if only a part is applied.
    PlanWriter(const PlanOptions& options, Session& session, BatchSource plan,
               std::string rest_advice);

    // Moves the changes that free space to the front: if the result is within a quota, then so is
    // every step. apply() does that too, if the given order doesn't fit.
    void free_space_first();

    // Prints a notice if the plan needs several transactions. Throws Failure if --atomic
    // forbids that, and RequestFailure if a large plan finds no node.
    void announce();

    // Call this after announce(). Checks rights, sizes and quotas, and writes unless it is a dry
    // run. Then prints the summary, and how to undo the writes. Returns the exit status.
    int apply(ChangeCounts counts, Untouched untouched);

    // Ends like apply(), after the caller has sent the whole plan in a request of its own. `index`
    // is that of the transaction, if it was applied.
    int report_outcome(const Asked& asked, std::uint64_t index, ChangeCounts counts,
                       Untouched untouched);

    bool has_written() const { return !indexes_.empty(); }

 private:
    BatchSource ordered() const;
    // The first call sends requests, and fits the transactions to the cluster.
    WriteLimits& limits();
    // Functions that return an int return the exit status. The checks throw RequestFailure.
    void check();
    void check_quotas();
    int write();
    int finish(int status, ChangeCounts counts, Untouched untouched) const;
    // These two are about the `count` operations from `done_` on.
    int report_failed_write(const Asked& asked, std::size_t count) const;
    int report_refusal(const Asked& asked, std::size_t count) const;
    int report_progress(int status, std::size_t unknown_count) const;

    const PlanOptions& options_;
    Session& session_;
    BatchWriter writer_;
    std::optional<WriteLimits> limits_;
    BatchSource plan_;
    std::string rest_advice_;
    std::vector<std::size_t> order_;      // positions in `plan_`
    std::size_t transactions_ = 0;        // the count that was last announced
    std::size_t done_ = 0;                // number of applied operations
    std::vector<std::uint64_t> indexes_;  // of the transactions that were applied
};

}  // namespace cairn::client
