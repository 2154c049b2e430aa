// Takes connections back when the node is short of them or of memory, and reports to the operator
// what the limits have rejected.
//
// One belongs to each gateway thread.
#pragma once

#include <cstdint>

#include "server/connections/connection.h"

namespace cairn::server {

class ConnectionLimits {
 public:
    explicit ConnectionLimits(GatewayState& gateway)
        : gateway_(gateway), pool_(gateway.service->pool()) {}

    // To be called a few times per second. Destroys no connection.
    void sweep();

 private:
    void review_memory();
    void close_largest();
    void close_unauthenticated();
    // All gateways together log one warning per minute for each limit.
    void report(ClientLimit limit);

    GatewayState& gateway_;
    Pool& pool_;
    std::uint64_t seen_refusals_ = 0;
    bool was_measured_ = false;
};

}  // namespace cairn::server
