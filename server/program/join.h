// The HTTP requests of a node that is no member yet.
//
// They block the main thread. No response is trusted: its size and time are limited.
#pragma once

#include <chrono>
#include <string>
#include <string_view>

#include "server/client/api/http_client.h"
#include "server/lifecycle/lifecycle.h"

namespace cairn::server {

JoinStatus get_join_status(HttpClient& client, const Endpoint& address);

// Sends POST /v1/cluster/members once. The member gets `timeout`, and the request twice as much.
AdmissionReply request_admission(HttpClient& client, const Endpoint& member, const Lifecycle& life,
                                 std::chrono::milliseconds timeout);

// Reads a member's response for the node identity.node_id. Returns what is wrong, or an empty
// string; `identity` changes only then.
std::string parse_join_answer(std::string_view body, raft::Identity& identity);

}  // namespace cairn::server
