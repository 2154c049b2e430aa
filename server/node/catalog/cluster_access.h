// The rules about tokens that span stores.
//
// A certificate leads to one store, so binding it takes a reservation (fsm/stores/catalog.h). The
// catalog also records the name, so that it never falls back to a user. Only an administrator
// releases a name, or takes it from its user.
//
// Stores don't know the cluster's administrators. A node lets them into a store only if it has
// confirmed the metadata within the last lease_ns. In return, a change that locks one out succeeds
// only when every member has applied it, or its lease has run out. So no write needs a second
// round. The same holds for tokens that back up all stores, which the service limits to backups.
//
// Owned by the node, on the Raft thread.
#pragma once

#include "server/base/duration.h"
#include "server/node/catalog/catalog_client.h"
#include "server/node/catalog/certificate_names.h"

namespace cairn::server {

class ClusterAccess {
 public:
    static constexpr std::int64_t lease_ns = ns_per_s;

    ClusterAccess(const NodeParts& node, const SharedHeartbeat& heartbeat)
        : node_(node), heartbeat_(heartbeat) {}

    // Whether a request with this Request::administrator can go to its store at once.
    bool admits(fsm::TokenId administrator);
    // For the others: results in why it can't.
    Procedure<Failure> confirm(fsm::TokenId administrator, std::int64_t deadline_ns);
    // Carries out a write with Write::spans_stores, for CatalogClient::serve().
    Procedure<bool> run(Asked<Write>& asked);

 private:
    void renew_lease();
    Procedure<> confirm_metadata();
    Procedure<bool> bind(Asked<Write>& asked, v1::Command command);
    Procedure<bool> change_name(Asked<Write>& asked, v1::Command command);
    Procedure<bool> release(Asked<Write>& asked, v1::Command command);
    Procedure<bool> pass_on(Asked<Write>& asked, const v1::Command& command);

    const NodeParts& node_;
    const SharedHeartbeat& heartbeat_;
    std::int64_t lease_end_ns_ = 0;  // steady time
    bool is_renewing_ = false;
    Failure renewal_failure_ = Failure::none;  // of the last attempt
    std::uint64_t renewal_count_ = 0;
};

}  // namespace cairn::server
