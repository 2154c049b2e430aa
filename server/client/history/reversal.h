// What `cairn undo` and `cairn revert` share: it shows how values differ from earlier ones, and
// writes those again. Locks and leases are left out.
//
// For the main thread; blocks. The values wait in a temporary file, so a change takes 24 bytes of
// memory. Throws Failure and RequestFailure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/client/api/value_requests.h"
#include "server/client/import/spool.h"
#include "server/client/session/session.h"
#include "server/client/values/batch_writer.h"
#include "server/client/values/change.h"
#include "server/client/values/plan_writer.h"

namespace cairn::client {

// A name with its present and its earlier value. None: it doesn't or didn't exist.
struct Difference {
    std::optional<StoredValue> now;
    std::optional<StoredValue> then;
};

// Why the name must stay as it is, such as "has an expiry". None if it can be written.
std::optional<std::string_view> left_out_reason(std::string_view name,
                                                const Difference& difference);

// The dry run of a revert of the innermost folder that has both names, as a printable command.
// Without such a folder it is advice instead, because --all would take back everybody's changes.
std::string revert_line(const Session& session, std::string_view first, std::string_view last,
                        std::uint64_t index);

// Sets difference.now->is_lease, which the history doesn't know.
void find_ties(Session& session, const std::string& name, Difference& difference);

class Reversal {
 public:
    Reversal(const PlanOptions& options, Session& session) : options_(options), session_(session) {}

    // Prints the difference, and plans its write.
    void add(const std::string& name, const Difference& difference);

    // Writes, unless it is a dry run, and prints the summary. `rest_advice` says what to do if only
    // a part is applied. Returns the exit status.
    // It fails if all differences are left out, except in a folder, where locks come and go.
    int apply(std::string rest_advice, bool is_folder = false);

 private:
    void plan(const BatchOperation& operation);
    BatchOperation operation_at(std::size_t position);

    const PlanOptions& options_;
    Session& session_;
    importing::Spool spool_;
    std::vector<std::uint64_t> offsets_;  // in `spool_`
    std::string record_;                  // name and value of the last operation_at()
    ChangeCounts counts_;
    Untouched untouched_;
};

}  // namespace cairn::client
