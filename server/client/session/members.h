// Asks the other members for what only they know. For the main thread; blocks.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "server/client/api/call.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/session/session.h"
namespace cairn::client {

struct NodeFailure {
    std::string reason;
    int exit_status = exit_unavailable;
    bool has_responded = true;
};

struct MemberReports {
    // These two are by the id of a member.
    std::map<std::uint64_t, Json> reports;
    std::map<std::uint64_t, NodeFailure> failures;
    // These two are by address.
    std::map<std::string, Json> other_clusters;           // the reports of their nodes
    std::map<std::string, NodeFailure> failed_endpoints;  // only those that the user has given
};

// Sends GET /v1/clients to all members at once.
MemberReports survey_clients(Session& session, const Response<ClusterView>& cluster);

// Returns the leader's view of the cluster, because only the leader knows how far each member is.
// If it can't be reached, the view is that of `cluster`. Each member also gets its own "version",
// "ready" and "problems", and is "silent" if nobody hears from it. If the view is a learner's, the
// other members' reports correct its roles. "other_clusters" and "failed_endpoints" list the
// addresses at which no member of this cluster responds.
Json complete_view(Session& session, const Response<ClusterView>& cluster);

// Lists the stores, even without a majority. `cluster` is the response to GetCluster. Returns null
// if there is only the default store, another one is chosen, or the token may not list them.
Json stores_for_status(const Asked& cluster, Endpoints& endpoints);

}  // namespace cairn::client
