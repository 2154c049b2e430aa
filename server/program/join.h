// Adds a new node to a running cluster with POST /v1/cluster/members at any member.
//
// Blocks the main thread before the node is built. Retries for a minute while the cluster can't
// answer; a rejection is final. The response isn't trusted: its size and time are limited.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <string_view>

#include "raft/disk/data_directory.h"
#include "server/client/api/http_client.h"
#include "server/program/node_data.h"
#include "server/settings/options.h"

namespace cairn::server {

struct JoinPatience {
    std::chrono::milliseconds altogether{60'000};
    std::chrono::milliseconds attempt{10'000};
    std::chrono::milliseconds pause{500};  // between two attempts
};

// Fills in the cluster's id and its members, including this node.
std::optional<StartRefusal> join_cluster(const ServeOptions& options, raft::Identity& identity,
                                         const JoinPatience& patience = {});

// Reads the credentials that joining needs.
std::optional<StartRefusal> load_join_access(const ServeOptions& options, HttpAccess& access);
// Why a request failed: printable, and of limited length.
std::string problem_detail(const HttpReply& attempt);

// Reads a member's response for the node identity.node_id. Returns what is wrong, or an empty
// string; `identity` changes only then.
std::string parse_join_answer(std::string_view body, raft::Identity& identity);

}  // namespace cairn::server
