// Applies changes that were planned from what was read before, as sync, undo and revert do. Each
// has a condition, so that no newer change is overwritten.
//
// For the main thread; blocks. Failures are reported on standard error.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/client/api/batch_writer.h"
#include "server/client/api/value_requests.h"
#include "server/client/session/session.h"

namespace cairn::client {

// Replaces `stored` with `value`. Null and none mean that the name doesn't exist.
BatchOperation planned_operation(std::string name, const StoredValue* stored,
                                 std::optional<std::string_view> value, bool keeps_expiry = false);

struct PlanOptions {
    std::string prefix;  // all names start with it
    bool dry_run = false;
    bool atomic = false;     // refuses a plan that needs several transactions
    bool keys_only = false;  // the output has no values
};

class PlanWriter {
 public:
    // `rest_advice` says what to do if only a part is applied.
    PlanWriter(const PlanOptions& options, Session& session, BatchSource plan,
               std::string rest_advice)
        : options_(options),
          session_(session),
          writer_(session.endpoints),
          plan_(std::move(plan)),
          rest_advice_(std::move(rest_advice)) {}

    // Comes first. Says so if the plan needs several transactions. False: --atomic forbids that.
    bool announce();
    bool has_steps() const { return has_steps_; }

    // Checks rights, sizes and quotas, and changes nothing. Both return the exit status.
    int rehearse();
    int write();

    // The log indexes of the transactions that were applied.
    const std::vector<std::uint64_t>& indexes() const { return indexes_; }

 private:
    // None: --atomic forbids the smaller transactions that the node needs.
    std::optional<BatchWriter::Sent> send_next(BatchWriter::Mode mode);
    bool is_read_only();
    int report_refusal(const BatchWriter::Sent& sent) const;
    int report_progress(int status, std::size_t unknown_count) const;

    const PlanOptions& options_;
    Session& session_;
    BatchWriter writer_;
    BatchSource plan_;
    std::string rest_advice_;
    bool has_steps_ = false;
    std::size_t done_ = 0;  // operations, of the rehearsal or of the write
    std::vector<std::uint64_t> indexes_;
};

}  // namespace cairn::client
