#include "server/client/api/reason.h"

#include <algorithm>
#include <string>

namespace cairn::client {

Reason problem_reason(const server::HttpReply& reply) {
    if (!reply.failure.empty() || reply.status < 400) {
        return Reason::none;
    }
    const std::string name = string_of(parse_json(reply.body), "reason");
    const auto* const known =
        std::ranges::find(server::reason_rows, name, &server::ReasonRow::name);
    return known == server::reason_rows.end() ? Reason::none : known->reason;
}

bool has_code(const Json& problem, Code code) {
    return string_of(problem, "code") == name_of(code);
}

}  // namespace cairn::client
