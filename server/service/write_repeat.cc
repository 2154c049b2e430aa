// Service: repeating the writes for which that is harmless, so that their clients don't notice a
// change of the leader.
#include <algorithm>
#include <chrono>

#include "server/base/clock.h"
#include "server/base/duration.h"
#include "server/service/service.h"

namespace cairn::server {
namespace {

constexpr std::int64_t renewal_patience_ns = 7 * ns_per_s;  // as in etcd
// With less time left, an attempt would only turn a refusal into an unknown outcome.
constexpr std::int64_t attempt_ns_min = 200 * ns_per_ms;
constexpr std::chrono::milliseconds repeat_pause_min{20};
constexpr std::chrono::milliseconds repeat_pause_max{250};

bool is_worth_repeating(const Asked<Write>& write) {
    // A large command was moved into the log, so it can't be sent again.
    if (write.query.command.empty()) {
        return false;
    }
    const bool has_lost_leader = write.failure == Failure::interrupted ||
                                 (write.failure == Failure::dropped && write.error.empty());
    return has_lost_leader ||
           (write.query.repeat == WriteRepeat::until_leader &&
            (write.failure == Failure::no_leader || write.failure == Failure::unknown));
}

// The state machine keeps only some results for an idempotency key. Any other, such as that of a
// revoked token or a full store, doesn't show whether an earlier attempt is applied.
bool is_decisive(const Asked<Write>& write, const Problem& earlier) {
    return earlier.outcome != Outcome::unknown || write.query.repeat == WriteRepeat::until_leader ||
           write.answer.output.status <= fsm::Status::already_exists;
}

}  // namespace

Awaitable<std::optional<Problem>> Service::repeat_write(Context& context, const Claim& claim,
                                                        AskedPointer<Write>& asked,
                                                        Problem problem) {
    const bool is_renewal = asked->query.repeat == WriteRepeat::until_leader;
    const std::int64_t until_ns =
        asked->deadline_ns +
        (is_renewal ? std::max<std::int64_t>(renewal_patience_ns - asked->timeout_ms * ns_per_ms, 0)
                    : 0);
    Timer pause(executor_);
    for (auto length = repeat_pause_min; is_worth_repeating(*asked);
         length = std::min(2 * length, repeat_pause_max)) {
        pause.expires_after(length);
        co_await pause.async_wait(as_value);
        const std::int64_t left_ns = until_ns - system_clock().steady_ns();
        if (left_ns < attempt_ns_min || is_draining() || context.is_client_gone) {
            break;
        }
        const fsm::StoreId store = asked->store;
        asked = std::make_shared<Asked<Write>>(std::move(asked->query));
        asked->store = store;
        NodeWait wait(*this, context, asked);
        submit(asked, wait, static_cast<int>(left_ns / ns_per_ms));
        co_await wait.done.wait();
        std::optional<Problem> again = conclude(wait, claim);
        if (!again && is_decisive(*asked, problem)) {
            context.receipt.timing = asked->answer.timing;
            co_return std::nullopt;
        }
        // A later refusal says nothing about an attempt that may have been applied.
        if (again && problem.outcome != Outcome::unknown) {
            problem = std::move(*again);
        }
        if (!wait.is_answered) {
            break;
        }
    }
    co_return problem;
}

}  // namespace cairn::server
