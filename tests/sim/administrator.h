// Creates and revokes access tokens while the clients use them. In some runs only: in the others,
// authentication is off.
//
// It doesn't wait for answers, so a client may send a token that was never created, too. What each
// token allowed at an entry is what the reference says.
#pragma once

#include <vector>

#include "tests/sim/clients.h"
#include "tests/sim/user_administrator.h"

namespace cairn::sim {

// Every node creates it (ReplicaOptions::operator_token); it is never revoked.
fsm::Token operator_token();
// The sender that a gateway puts into the operator's commands for this store.
fsm::TokenId operator_in(fsm::StoreId store);

class Administrator {
 public:
    Administrator(Surroundings surroundings, Nodes& nodes);

    void start();
    void finish() {
        finishing_ = true;
        users_.finish();
    }
    // For the next request of a client: the operator's token, one of the others, or a user's.
    fsm::TokenId pick(Random& random) const;

 private:
    void act_later();
    void act();

    Surroundings world_;
    Nodes& nodes_;
    Random random_;
    UserAdministrator users_;
    std::vector<fsm::TokenId> created_;
    bool finishing_ = false;
};

}  // namespace cairn::sim
