// Creates and revokes access tokens while the clients use them. In some runs only: in the others,
// authentication is off.
//
// It doesn't wait for answers, so a client may send a token that was never created, too. What each
// token allowed at an entry is what the reference says.
#pragma once

#include <vector>

#include "tests/sim/clients.h"

namespace cairn::sim {

// Every node creates it (ReplicaOptions::operator_token); it is never revoked.
fsm::Token operator_token();
// The sender that a gateway puts into the operator's commands for this store.
fsm::TokenId operator_in(fsm::StoreId store);

class Administrator {
 public:
    Administrator(Surroundings surroundings, Nodes& nodes);

    void start();
    void finish() { finishing_ = true; }
    // For the next request of a client: the operator's token or one of the others.
    fsm::TokenId pick(Random& random) const;

 private:
    void act();

    Surroundings world_;
    Nodes& nodes_;
    Random random_;
    std::vector<fsm::TokenId> created_;
    bool finishing_ = false;
};

}  // namespace cairn::sim
