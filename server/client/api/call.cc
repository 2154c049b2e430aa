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

}  // namespace cairn::client
