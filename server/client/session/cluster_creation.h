// Finds out whether nodes have a cluster, and creates one if they are all empty. For the main
// thread; blocks.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/base/expected.h"
#include "server/client/session/session.h"

namespace cairn::client {

// The responses of nodes in one round, which ends at the first cluster or refusal.
struct NodeSurvey {
    bool has_response = false;  // from any Cairn node
    bool has_cluster = false;
    bool has_leader = false;
    std::string cluster_id;                   // in hexadecimal, if a member has responded
    std::optional<Asked> refusal;             // a 401 or 403 response, which a retry can't fix
    std::optional<std::string> obstacle;      // why the nodes aren't known to be empty
    std::optional<server::Endpoint> creator;  // a waiting node that knows the initial members
    std::set<std::string> initial_members;
    // Running nodes that have reported no cluster. `creator` checks those that are initial members.
    std::vector<Asked> undecided;
};

// `stopped_id`, unless 0, is a node that doesn't run, and that the caller knows to be empty.
NodeSurvey survey_nodes(Session& session, const std::vector<server::Endpoint>& nodes,
                        std::uint64_t stopped_id = 0,
                        Endpoints::Clock::time_point end_at = Endpoints::Clock::time_point::max());

// Does the work of `cairn init` on the session's endpoints, and returns the exit status. Once all
// nodes are empty, `precondition` is checked. Its error is thrown as Failure.
int create_cluster(Session& session, std::function<server::Expected<>()> precondition = {});

}  // namespace cairn::client
