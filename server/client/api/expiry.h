// Carries the expiry of a value over to a write. For the main thread; blocks.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "server/client/api/call.h"
#include "server/client/api/endpoints.h"
#include "server/client/api/value_requests.h"

namespace cairn::client {

// The cluster's time of day. Values expire by that clock, and this machine's may be wrong.
class NodeClock {
 public:
    // From a response that has just come: its Cairn-Now, or else its Date, which is only that
    // node's clock. Without both, it is this machine's.
    explicit NodeClock(const server::HttpReply& reply);

    std::int64_t utc_ns() const { return start_.utc_ns + start_.elapsed_ns(); }
    // The time until `expire_ns` (UTC) as the API takes it. None: it is over.
    std::optional<std::string> ttl_until(std::int64_t expire_ns) const;

 private:
    Stopwatch start_;
};

// Reads something that `token` of GetIdentity may read, because only reads return Cairn-Now.
Asked ask_for_time(Endpoints& endpoints, const Json& token);

}  // namespace cairn::client
