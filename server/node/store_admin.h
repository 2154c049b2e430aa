// Lists, changes and deletes stores, and confirms the tokens of all of them.
//
// Owned by the node, on the Raft thread. Each request has been accepted, and gets one answer.
#pragma once

#include "server/node/catalog_client.h"

namespace cairn::server {

class StoreAdmin {
 public:
    StoreAdmin(const StoreSet& stores, CatalogClient& catalog)
        : stores_(stores), catalog_(catalog) {}

    void submit(const AskedPointer<ConfirmTokens>& asked);
    void submit(AskedPointer<ListStores> asked);
    void submit(const AskedPointer<ChangeStore>& asked);

 private:
    void list(AskedPointer<ListStores> asked, Failure failure) const;
    void change(AskedPointer<ChangeStore> asked, const std::set<fsm::StoreId>& unconfirmed);

    const StoreSet& stores_;
    CatalogClient& catalog_;
};

}  // namespace cairn::server
