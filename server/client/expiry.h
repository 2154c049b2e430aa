// Carries the expiry and the lease of a value over to a write. For the main thread; blocks.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

// The time of day of a node. Values expire by that clock, and this machine's may be wrong.
class NodeClock {
 public:
    // From the Date header of a response that has just come. Without one, it is this machine's.
    explicit NodeClock(const server::HttpReply& reply);

    // The time until `expire_ns` (UTC) as the API takes it. None: it is over.
    std::optional<std::string> ttl_until(std::int64_t expire_ns) const;

 private:
    std::int64_t ahead_ns_ = 0;
};

// Replaces the content of options.name if it has the index options.if_match, and keeps its expiry
// and lease. Also works with nodes that lack `keep_expiry`, or else fails without a change.
Asked rewrite_value(Options options, const std::string& bytes, Endpoints& endpoints);

}  // namespace cairn::client
