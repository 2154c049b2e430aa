// Carries the expiry and the lease of a value over to a write. For the main thread; blocks.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "server/client/api/call.h"
#include "server/client/api/endpoints.h"
#include "server/client/api/value_requests.h"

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

// Replaces the content of `name` if it has this index, and keeps its expiry
// and lease. Also works with nodes that lack `keep_expiry`, or else fails without a change.
Response<WrittenValue> rewrite_value(const std::string& name, std::uint64_t index,
                                     const std::string& bytes, Endpoints& endpoints);

}  // namespace cairn::client
