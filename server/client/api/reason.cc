#include "server/client/api/reason.h"

#include <algorithm>
#include <string>

#include "server/client/api/json.h"

namespace cairn::client {

Reason problem_reason(const server::HttpReply& reply) {
    if (!reply.failure.empty() || reply.status < 400) {
        return Reason::none;
    }
    const std::string name = string_of(parse_json(reply.body), "reason");
    const auto* const known =
        std::ranges::find(server::reason_names, name, &server::ReasonName::name);
    return known == server::reason_names.end() ? Reason::none : known->reason;
}

}  // namespace cairn::client
