// Records through the log what the data of earlier cluster versions lacks:
//
// - The catalog gets the certificate names that were bound before version 23. Without that, such a
//   certificate could get the rights of a user. Until then, CertificateNames keeps them.
// - A store from before version 18 gets its own name, which its backups need.
//
// Each step finds out from the state whether it is due, so it survives restarts and new leaders.
//
// Owned by the node, on the Raft thread. Arguments passed by reference must outlive it.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "server/node/catalog/catalog_client.h"
#include "server/node/catalog/certificate_names.h"

namespace cairn::server {

class Migrations {
 public:
    Migrations(const NodeParts& node, const CertificateNames& names) : node_(node), names_(names) {}

    // Call this once per heartbeat interval.
    void tick();

 private:
    bool are_bindings_due() const;
    Procedure<> record_bindings();
    Procedure<> record_name(fsm::StoreId store, std::string name);

    const NodeParts& node_;
    const CertificateNames& names_;
    std::int64_t next_recording_ns_ = 0;  // of the bindings; steady time
    std::set<fsm::StoreId> naming_;       // the stores for which record_name() runs
};

}  // namespace cairn::server
