#include "server/client/api/expiry.h"

#include <ctime>

#include <spdlog/fmt/fmt.h>

#include "server/base/duration.h"
#include "server/base/rfc3339.h"

namespace cairn::client {

NodeClock::NodeClock(const server::HttpReply& reply) {
    if (const std::optional<std::int64_t> now_ns = server::parse_rfc3339(reply.now)) {
        start_.utc_ns = *now_ns;
        return;
    }
    std::tm parts{};
    if (::strptime(reply.date.c_str(), "%a, %d %b %Y %H:%M:%S GMT", &parts) == nullptr ||
        parts.tm_year < 70 || parts.tm_year > 300) {
        return;
    }
    const std::int64_t ahead_ns = ::timegm(&parts) * server::ns_per_s - start_.utc_ns;
    // The header has whole seconds. If this machine's clock agrees with it, that is more exact.
    if (ahead_ns > 0 || ahead_ns < -2 * server::ns_per_s) {
        start_.utc_ns += ahead_ns + server::ns_per_s / 2;
    }
}

std::optional<std::string> NodeClock::ttl_until(std::int64_t expire_ns) const {
    const std::int64_t left_ms = (expire_ns - utc_ns()) / server::ns_per_ms;
    return left_ms > 0 ? std::optional(fmt::format("{}ms", left_ms)) : std::nullopt;
}

Asked ask_for_time(Endpoints& endpoints, const Json& token) {
    const Json& grants = member_of(token, "grants");
    ListValues list{.limit = 1, .keys_only = true, .with_details = true, .consistency = {"local"}};
    for (const Json& grant : grants) {
        if (!bytes_of(grant, "name")) {
            list.prefix = name_of(grant, "prefix") + name_of(grant, "from");
            return call(endpoints, list).asked;
        }
    }
    return grants.empty()
               ? call(endpoints, list).asked
               : call(endpoints, GetValue{.name = name_of(grants.front()), .with_details = true})
                     .asked;
}

}  // namespace cairn::client
