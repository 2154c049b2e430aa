// The certificate names that this node knows to have been bound to a token, for the gateways.
//
// Since cluster version 23, the catalog records a name before it is bound. Older bindings are found
// in the stores' tokens, and wait in the file `bound-certificates` until the catalog has them.
//
// Owned by the node, on the Raft thread; the snapshot thread writes the file.
#pragma once

#include <memory>
#include <set>
#include <string>

#include "server/node/node_context.h"

namespace cairn::server {

class CertificateNames {
 public:
    // Reads the file, which blocks.
    explicit CertificateNames(const NodeContext& node);

    // Call these before the gateways see a new catalog or new tokens.
    void follow(const fsm::SharedCatalog& catalog);
    void add(const fsm::TokenTable& tokens);
    // Call this once per heartbeat interval.
    void tick();

    // Never null. A change replaces it.
    const std::shared_ptr<const fsm::BoundCertificates>& known() const { return known_; }
    bool has_unrecorded() const {
        return known_->ids.size() > node_.metadata.catalog()->certificates().ids.size();
    }

 private:
    void add(const fsm::BoundCertificates& more);
    void warn_of_users();

    const NodeContext& node_;
    const raft::DataDirectory* const directory_;  // null in tests without files
    std::shared_ptr<const fsm::BoundCertificates> known_ =
        std::make_shared<fsm::BoundCertificates>();
    fsm::SharedCatalog catalog_;  // the last one that follow() got
    std::size_t saved_count_ = 0;
    bool is_saving_ = false;
    bool has_failed_ = false;
    // The last check saw the users at this revision, and these names. It repeats when one changes.
    std::pair<fsm::Index, std::shared_ptr<const fsm::BoundCertificates>> checked_;
    std::set<std::string> reported_users_;
};

}  // namespace cairn::server
