// The headers that responses have whatever their route.
//
// For the gateway thread.
#pragma once

#include <cstdint>

#include "server/gateway/routes/route.h"

namespace cairn::server {

// Cairn-Index, Cairn-Node and Cairn-Leader. An index of 0 stands for the node's applied index.
void add_node_headers(const StoreView& view, fsm::Index index, HttpResponse& response);

// Those, CORS, Idempotency-Replayed and, for reads, Cairn-Consistency.
void add_standard_headers(const ApiRequest& request, HttpResponse& response);

// Adds `Server-Timing: queue;dur=0.12, commit;dur=0.84, total;dur=1.02`, in milliseconds: until the
// write was proposed, from there to the commit, and everything. On a node that forwarded it,
// `forward` is the time until the leader's response, which includes `commit`. Times are steady.
void add_server_timing(const WriteTiming& timing, std::int64_t received_ns, std::int64_t now_ns,
                       HttpResponse& response);

}  // namespace cairn::server
