// A model of one store's users and roles, after each entry of its log. It shares no code with
// fsm::Rights or fsm::UserTable: it keeps the grants as they were given, and tries them all.
//
// It knows only what UserAdministrator and the clients send: ASCII names, no sessions, no leases of
// etcd, and no command that reaches a limit.
#pragma once

#include <map>
#include <set>
#include <string>
#include <utility>

#include "cairn/server/v1/command.pb.h"
#include "fsm/access/tokens.h"
#include "raft/core/types.h"

namespace cairn::sim {

struct ModelUser {
    fsm::TokenId id = 0;
    std::string password_hash;
    std::set<std::string> roles = {};
    fsm::TokenId password_token = 0;  // 0: it hasn't signed in with this password
};

struct ModelUsers {
    // By key and range_end.
    using Grants = std::map<std::pair<std::string, std::string>, authpb::Permission::Type>;

    // Returns false if the command must be refused. An administrator sent it, or it is a sign-in.
    bool run(const server::v1::UserCommand& command);
    // Returns null unless `sender` is an enabled user or the current token of one.
    const std::pair<const std::string, ModelUser>* owner_of(fsm::TokenId sender) const;
    // Returns Status::ok, unauthorized or forbidden.
    fsm::Status access_of(const server::v1::Command& command) const;

    bool is_enabled = false;
    std::map<std::string, ModelUser> users;
    std::map<std::string, Grants> roles;

 private:
    bool change_user(const server::v1::UserCommand& command, ModelUser& user) const;
    bool change_role(const server::v1::UserCommand& command, Grants& grants);
};

class UserModel {
 public:
    // For the first state of a store, which inherits its users.
    void begin(const fsm::TokenTable& tokens, raft::Index index);
    // Like ModelUsers::run(), for the next entry.
    bool apply(const server::v1::UserCommand& command, raft::Index index);

    const ModelUsers& at(raft::Index index) const;
    const ModelUsers& current() const { return states_.rbegin()->second; }
    // Whether this was ever the id of a user or of its token.
    bool has_had(fsm::TokenId id) const { return ids_.contains(id); }
    // Whether one of the last few changes of the users came while the command was still allowed.
    bool has_just_allowed(const server::v1::Command& command) const;

 private:
    void add(ModelUsers state, raft::Index index);

    std::map<raft::Index, ModelUsers> states_ = {{0, {}}};  // by the entry that led to each
    std::set<fsm::TokenId> ids_;
};

}  // namespace cairn::sim
