#include "server/client/import/target.h"

#include <algorithm>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/duration.h"
#include "server/client/request.h"
#include "server/client/text.h"

namespace cairn::client::importing {

Target::Target(Endpoints& endpoints) : endpoints_(endpoints) {
    // For the clock any response will do, also an error.
    const Asked asked = endpoints_.ask(make_question({.verb = Verb::status}, {}), Repeat::harmless);
    if (asked.reply.status == 0) {
        throw RequestFailure{asked, {}};
    }
    clock_.emplace(asked.reply);
    const Json cluster = parse_json(asked.reply.body);
    const Json& usage = member_of(cluster, "usage");
    if (const std::uint64_t max_bytes = number_of(usage, "max_bytes"); max_bytes != 0) {
        free_bytes_ = max_bytes - std::min(max_bytes, number_of(usage, "bytes"));
    }
}

bool Target::is_expired(const Entry& entry) const {
    return entry.expire_ns && !clock_->ttl_until(*entry.expire_ns);
}

std::optional<std::string> Target::ttl_of(const Entry& entry) const {
    if (!entry.expire_ns) {
        return entry.ttl_ns != 0 ? server::format_duration(entry.ttl_ns) : "";
    }
    std::optional<std::string> ttl = clock_->ttl_until(*entry.expire_ns);
    if (ttl && !server::parse_duration(*ttl)) {  // as for the year 9999
        return server::format_duration(server::duration_max_ns);
    }
    return ttl;
}

Asked Target::transact(std::string_view operations, Repeat repeat) {
    Options options{.verb = Verb::transact};
    if (repeat == Repeat::keyed) {
        options.idempotency_key = new_idempotency_key();
    }
    operations.remove_suffix(1);
    return endpoints_.ask(
        make_question(options, fmt::format("{{\"operations\":[{}]}}", operations)), repeat);
}

}  // namespace cairn::client::importing
