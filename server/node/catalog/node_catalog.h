// The parts of a node that create, change and delete stores, and check access across them.
//
// NodeHost owns it, on the Raft thread. Arguments passed by reference must outlive it.
#pragma once

#include "server/node/catalog/catalog_client.h"
#include "server/node/catalog/cluster_access.h"
#include "server/node/catalog/file_eraser.h"
#include "server/node/catalog/store_admin.h"
#include "server/node/catalog/store_creator.h"
#include "server/node/catalog/uploads.h"
#include "server/node/peers/node_peers.h"

namespace cairn::server {

struct NodeCatalog {
    NodeCatalog(const NodeContext& node, const StoreHealth& health, const NodePeers& peers,
                const HistorySpace& history_space, Procedures& procedures)
        : client(node, peers.heartbeat, health, procedures),
          parts{node, health, client, procedures},
          access(parts, peers.heartbeat),
          admin(parts),
          uploads(node, history_space),
          creator(parts, uploads, history_space, peers.links),
          eraser(parts, uploads) {}

    // These serve the requests that aren't for one store.
    void start(const AskedPointer<ConfirmTokens>& asked) {
        client.serve(asked, admin.run(*asked), Failure::draining);
    }
    void start(const AskedPointer<ListStores>& asked) {
        client.serve(asked, admin.run(*asked), Failure::draining);
    }
    void start(const AskedPointer<GetStore>& asked) {
        client.serve(asked, admin.run(*asked), Failure::draining);
    }
    void start(const AskedPointer<ChangeStore>& asked) {
        client.serve(asked, admin.run(*asked), Failure::interrupted);
    }
    void start(const AskedPointer<CreateStore>& asked) {
        client.serve(asked, creator.run(*asked), Failure::interrupted);
    }
    void start(const AskedPointer<Write>& asked) {
        client.serve(asked, access.run(*asked), Failure::interrupted);
    }

    CatalogClient client;
    const NodeParts parts;
    ClusterAccess access;
    StoreAdmin admin;
    Uploads uploads;
    StoreCreator creator;
    FileEraser eraser;
};

}  // namespace cairn::server
