// Opens and closes the stores of this node as the catalog says. It gives them their names, limits
// and version, and shows them to the gateways.
//
// Owned by the node, on the Raft thread.
#pragma once

#include "server/node/catalog/certificate_names.h"
#include "server/node/node_context.h"

namespace cairn::server {

class CatalogFollower {
 public:
    explicit CatalogFollower(const NodeContext& node);

    // Right after the turns of the stores.
    void turn();
    // Call this once per heartbeat interval.
    void tick();
    const CertificateNames& certificates() const { return certificates_; }

 private:
    void close_deleted();
    void open_missing();
    void configure();
    void show();

    const NodeContext& node_;
    raft::Random random_;
    CertificateNames certificates_{node_};
    // The metadata as the stores follow it.
    fsm::SharedCatalog catalog_;
    fsm::Index index_ = 0;
    fsm::Limits limits_;
    fsm::Version version_ = 0;
    bool has_missing_ = false;  // a store of the catalog has no replica
};

}  // namespace cairn::server
