// The nodes that start a new cluster: "1=HOST:PORT,2=HOST:PORT,3=HOST:PORT".
//
// Later members are in Raft's configuration instead. Any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "server/base/address.h"
#include "server/base/parse_result.h"

namespace cairn::server {

inline constexpr std::uint64_t node_id_max = std::uint64_t{1} << 63U;
inline constexpr std::size_t initial_members_max = 31;

struct InitialMember {
    std::uint64_t id = 0;
    Address raft;

    friend bool operator==(const InitialMember&, const InitialMember&) = default;
};

using InitialCluster = std::vector<InitialMember>;  // sorted by id, not empty

// A node's id: a decimal number from 1 to node_id_max.
ParseResult<std::uint64_t> parse_node_id(std::string_view text);

// Refuses empty entries, duplicate ids and addresses, port 0, and wildcard addresses if there is
// more than one node. Ignores spaces around entries.
ParseResult<InitialCluster> parse_initial_cluster(std::string_view text);

std::string initial_cluster_text(const InitialCluster& members);

bool has_member(const InitialCluster& members, std::uint64_t id);
// Whether both lists have a node with the same id and address.
bool have_common_member(const InitialCluster& a, const InitialCluster& b);

// The same number for the same list on every node and in every version. Data directories and
// handshakes between nodes contain it. Never 0.
std::uint64_t cluster_id_of(const InitialCluster& members);
std::uint64_t cluster_id_of(std::string_view text);

}  // namespace cairn::server
