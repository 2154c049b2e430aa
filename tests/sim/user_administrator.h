// Enables the users of a store, signs them in, and changes their roles, permissions and passwords
// while the clients write as these users. Only in some of the runs that have tokens.
//
// It doesn't wait for responses, so its commands overtake each other and the clients' writes. The
// reference's UserModel says what each of them must do at its place in the log.
#pragma once

#include <string>
#include <vector>

#include "tests/sim/clients.h"
#include "tests/sim/user_model.h"

namespace cairn::sim {

class UserAdministrator {
 public:
    UserAdministrator(Surroundings surroundings, Nodes& nodes);

    void start();
    void finish() { is_finishing_ = true; }
    // Returns the id of a user or of a user's token, which may have ended; 0: there is none yet.
    fsm::TokenId pick(Random& random) const;

 private:
    const ModelUsers& committed() const { return world_.observer.reference().users().current(); }
    void act();
    server::v1::UserCommand draw_command();
    server::v1::UserCommand::Action draw_action(const std::string& user, const std::string& role);
    void draw_permission(server::v1::UserCommand& command);
    void submit(const server::v1::UserCommand& change);

    Surroundings world_;
    Nodes& nodes_;
    Random random_;
    std::vector<fsm::TokenId> recent_ids_;
    bool is_finishing_ = false;
};

}  // namespace cairn::sim
