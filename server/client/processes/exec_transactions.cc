#include "server/client/processes/exec_transactions.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "server/base/duration.h"
#include "server/client/processes/exec.h"
#include "server/client/processes/transaction_feed.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;

std::string lines_of_batch(const ValueBatch& batch) {
    std::string lines;
    for (const auto& [name, message] : batch.messages) {
        lines += json_line(message);
    }
    return lines;
}

class TransactionExecutor {
 public:
    TransactionExecutor(const ExecOptions& options, const Session& session, ChildProcess& child)
        : options_(options),
          session_(session),
          child_(child),
          feed_(options.stream.name, session.endpoints, TransactionFeed::Patience::timeout,
                [&child] { child.wake(); }) {}

    int run();

 private:
    bool goes_on() const {
        return child_.stop_signal() == 0 && child_.has_guard() &&
               (options_.limit == 0 || counted_ < options_.limit);
    }
    void run_command();
    void schedule_retry(std::string& reason);

    const ExecOptions& options_;
    const Session& session_;
    ChildProcess& child_;
    std::optional<ValueBatch> due_;  // between commands: those for which it has failed
    milliseconds pause_{0};
    Endpoints::Clock::time_point retry_at_;
    std::uint64_t counted_ = 0;
    TransactionFeed feed_;
};

int TransactionExecutor::run() {
    while (goes_on()) {
        const auto left = std::chrono::ceil<milliseconds>(retry_at_ - Endpoints::Clock::now());
        if (std::optional<ValueBatch> batch = feed_.take()) {
            if (session_.json && !print(lines_of_batch(*batch))) {
                return exit_refused;
            }
            (due_ ? *due_ : due_.emplace()).add(*std::move(batch));
            pause_ = milliseconds(0);
            run_command();
        } else if (const std::optional<Asked> failure = feed_.failure()) {
            return fail(session_, *failure, failure->verdict.reason);
        } else if (due_ && left.count() <= 0) {
            run_command();
        } else {
            (void)child_.wait(due_ ? static_cast<int>(left.count()) : -1);
        }
    }
    return child_.has_guard() ? exit_done : exit_refused;
}

void TransactionExecutor::run_command() {
    child_.start({{"CAIRN_INDEX", std::to_string(due_->index)}}, lines_of_batch(*due_));
    std::optional<ChildProcess::Ended> ended;
    while (!ended && goes_on()) {
        ended = child_.wait();
    }
    if (!goes_on()) {
        return;
    }
    const bool has_failed = ended->status != 0;
    std::string reason = fmt::format("--exec: the command failed for index {} with status {}",
                                     due_->index, ended->status);
    if (has_failed && options_.retry) {
        schedule_retry(reason);
    } else {
        due_.reset();
        ++counted_;
    }
    if (has_failed) {
        complain(reason);
    }
}

void TransactionExecutor::schedule_retry(std::string& reason) {
    if (due_->bytes >= retried_bytes_max) {
        reason += "; not retrying, because too many values wait for that";
        due_.reset();
        return;
    }
    pause_ = next_retry_pause(pause_);
    retry_at_ = Endpoints::Clock::now() + pause_;
    reason += "; retrying in " + server::format_duration(pause_.count() * server::ns_per_ms);
}

}  // namespace

int exec_transactions(const ExecOptions& options, const Session& session, ChildProcess& child) {
    return TransactionExecutor(options, session, child).run();
}

}  // namespace cairn::client
