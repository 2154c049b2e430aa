// Lists, changes, suspends and deletes stores. It also ends the freezes and reservations that a
// node has left behind.
//
// Owned by the node, on the Raft thread. The procedures are for CatalogClient::serve().
#pragma once

#include <set>

#include "server/node/catalog/catalog_client.h"

namespace cairn::server {

class StoreAdmin {
 public:
    explicit StoreAdmin(const NodeParts& node) : node_(node) {}

    Procedure<bool> run(Asked<ConfirmTokens>& asked);
    Procedure<bool> run(Asked<ListStores>& asked);
    Procedure<bool> run(Asked<GetStore>& asked);
    Procedure<bool> run(Asked<ChangeStore>& asked);
    // Call this once per heartbeat interval.
    void tick();

 private:
    // Sets the outcome's store to its linearizable status.
    Procedure<bool> read_status(StoreChange& change, fsm::StoreId store);
    Procedure<bool> add_digest(StoreChange& read, fsm::StoreId store);
    Procedure<bool> change_suspension(StoreChange& change, fsm::StoreId store,
                                      const ChangeStore& query);
    Procedure<bool> remove(StoreChange& change, fsm::StoreId store, bool is_forced);
    Procedure<bool> remove_copy(StoreChange& change, fsm::StoreId store, fsm::Suspension expected);
    Procedure<> end_freeze(fsm::StoreId store, fsm::StoreId successor);
    Procedure<> end_reservation(fsm::Index index, fsm::StoreId store);

    const NodeParts& node_;
    // The stores and reservations that those two are running for. Both are indexes of one log.
    std::set<fsm::Index> ending_;
};

}  // namespace cairn::server
