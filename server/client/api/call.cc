#include "server/client/api/call.h"

#include <spdlog/fmt/fmt.h>

#include "server/base/random_number.h"

namespace cairn::client {

std::string new_idempotency_key() {
    return fmt::format("{:016x}{:016x}", server::random_number(), server::random_number());
}

void mark_malformed(Asked& asked) {
    asked.reply.body.clear();
    asked.verdict = {.exit_status = exit_refused,
                     .reason = asked.endpoint.text() +
                               ": the response is not from a Cairn node; check --endpoint"};
}

// A node that lacks any other parameter of a write is older than comments too.
bool lacks_comments(const Asked& asked) {
    const Reason reason = problem_reason(asked.reply);
    return !asked.verdict.unknown &&
           (reason == Reason::unknown_parameter || reason == Reason::cluster_too_old);
}

void mark_too_old(Asked& asked, std::string_view ability) {
    asked.verdict = {
        .exit_status = exit_refused,
        .reason = fmt::format("{} is too old to {}; upgrade it", asked.endpoint.text(), ability)};
}

}  // namespace cairn::client
