#include "fsm/access/user_command.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "cairn/server/v1/command.pb.h"

namespace cairn::fsm {

namespace {

using server::v1::UserCommand;

// Applies one command to a copy of the user table. Its functions return Refusal::none on success.
class UserChange {
 public:
    UserChange(const UserCommand& command, const TokenTable& tokens)
        : command_(command), tokens_(tokens), users_(tokens.users()) {}

    Refusal run();
    // Returns none if the command has changed nothing.
    std::optional<UserTable> take_result() {
        return is_unchanged_ ? std::nullopt : std::optional(std::move(users_));
    }

 private:
    Refusal set_enabled(bool is_enabled);
    Refusal add_user();
    Refusal change_user(User user);
    Refusal change_role(Role role);
    Refusal grant_permission(Role role);
    // Whether the command would remove the user root or its role while users are enabled.
    bool locks_root_out() const;
    Refusal leave_unchanged() {
        is_unchanged_ = true;
        return Refusal::none;
    }

    const UserCommand& command_;
    const TokenTable& tokens_;
    UserTable users_;
    bool is_unchanged_ = false;
};

Refusal UserChange::run() {
    if (locks_root_out()) {
        return Refusal::invalid_management;
    }
    const User* const user = users_.find_user(command_.user());
    const Role* const role = users_.find_role(command_.role());
    switch (command_.action()) {
        case UserCommand::ENABLE:
        case UserCommand::DISABLE:
            return set_enabled(command_.action() == UserCommand::ENABLE);
        case UserCommand::ADD_USER:
            return user != nullptr ? Refusal::user_exists : add_user();
        case UserCommand::REMOVE_USER:
        case UserCommand::SET_PASSWORD:
        case UserCommand::GRANT_ROLE:
        case UserCommand::REVOKE_ROLE:
            return user == nullptr ? Refusal::user_not_found : change_user(*user);
        case UserCommand::ADD_ROLE:
            return role != nullptr ? Refusal::role_exists : users_.put_role({command_.role()});
        case UserCommand::GRANT_PERMISSION:
            if (!command_.has_permission() || !decode_grant(command_.permission())) {
                return command_.has_permission() ? Refusal::invalid_management
                                                 : Refusal::no_permission;
            }
            return role == nullptr ? Refusal::role_not_found : grant_permission(*role);
        case UserCommand::REMOVE_ROLE:
        case UserCommand::REVOKE_PERMISSION:
            return role == nullptr ? Refusal::role_not_found : change_role(*role);
        default:
            return Refusal::invalid_management;
    }
}

bool UserChange::locks_root_out() const {
    const bool is_root_user = command_.user() == root_name;
    const bool is_root_role = command_.role() == root_name;
    return users_.is_enabled() &&
           ((command_.action() == UserCommand::REMOVE_USER && is_root_user) ||
            (command_.action() == UserCommand::REMOVE_ROLE && is_root_role) ||
            (command_.action() == UserCommand::REVOKE_ROLE && is_root_user && is_root_role));
}

// Disabling succeeds only if it leaves the cluster open, as in etcd.
Refusal UserChange::set_enabled(bool is_enabled) {
    if (!is_enabled && (tokens_.is_of_store() || tokens_.has_ordinary_tokens())) {
        return Refusal::tokens_remain;
    }
    return is_enabled == users_.is_enabled() ? leave_unchanged() : users_.set_enabled(is_enabled);
}

Refusal UserChange::add_user() {
    const std::string& hash = command_.password_hash();
    if (command_.user_id() == 0 || tokens_.is_id_taken(command_.user_id()) ||
        !(hash.empty() || is_bcrypt_hash(hash))) {
        return Refusal::invalid_management;
    }
    return users_.put_user({.id = command_.user_id(),
                            .name = command_.user(),
                            .password_hash = hash,
                            .takes_password = !hash.empty()});
}

Refusal UserChange::change_user(User user) {
    const std::string& role = command_.role();
    switch (command_.action()) {
        case UserCommand::REMOVE_USER:
            users_.remove_user(user.name);
            return Refusal::none;
        case UserCommand::SET_PASSWORD:
            if (!is_bcrypt_hash(command_.password_hash())) {
                return Refusal::invalid_management;
            }
            if (!user.takes_password || user.password_hash == command_.password_hash()) {
                return leave_unchanged();
            }
            user.password_hash = command_.password_hash();
            break;
        case UserCommand::GRANT_ROLE:
            if (role != root_name && users_.find_role(role) == nullptr) {
                return Refusal::role_not_found;
            }
            if (user.has_role(role)) {
                return leave_unchanged();
            }
            user.roles.insert(std::ranges::upper_bound(user.roles, role), role);
            break;
        default:
            if (std::erase(user.roles, role) == 0) {
                return Refusal::role_not_granted;
            }
    }
    return users_.put_user(std::move(user));
}

Refusal UserChange::change_role(Role role) {
    if (command_.action() == UserCommand::REMOVE_ROLE) {
        return users_.remove_role(role.name);
    }
    const NameBounds names{command_.permission().key(), command_.permission().range_end()};
    const auto has_range = [&names](const RangeGrant& grant) { return grant.names == names; };
    return std::erase_if(role.grants, has_range) == 0 ? Refusal::permission_not_granted
                                                      : users_.put_role(std::move(role));
}

// A grant replaces those for the same range. A snapshot of etcd can have several.
Refusal UserChange::grant_permission(Role role) {
    RangeGrant grant = *decode_grant(command_.permission());
    const auto has_range = [&grant](const RangeGrant& each) { return each.names == grant.names; };
    if (std::ranges::count_if(role.grants, has_range) == 1 &&
        std::ranges::count(role.grants, grant) == 1) {
        return leave_unchanged();
    }
    std::erase_if(role.grants, has_range);
    const auto place = std::ranges::find_if(role.grants, [&grant](const RangeGrant& each) {
        return each.names.first > grant.names.first;
    });
    role.grants.insert(place, std::move(grant));
    return users_.put_role(std::move(role));
}

Refusal add_password_token(const UserCommand& command, Index index, SharedTokens& tokens) {
    const Token* const owner = tokens->find_user(command.user());
    if (owner == nullptr || command.password_hash().empty() ||
        owner->user->password_hash != command.password_hash()) {
        return Refusal::wrong_password;
    }
    if (const Token* const existing = tokens->password_token_of(owner->id)) {
        return existing->hash == command.token_hash() ? Refusal::none : Refusal::wrong_password;
    }
    Token token{.id = token_id_of(command.token_hash()),
                .kind = Token::Kind::password,
                .parent = owner->id,
                .hash = command.token_hash(),
                .name = owner->name,
                .index = index,
                .salt = command.salt()};
    if (!is_valid_token(token) || tokens->is_id_taken(token.id)) {
        return Refusal::invalid_management;
    }
    auto next = std::make_shared<TokenTable>(*tokens);
    next->add(std::move(token));
    tokens = std::move(next);
    return Refusal::none;
}

}  // namespace

Refusal run_user_command(const UserCommand& command, Index index, SharedTokens& tokens) {
    if (command.action() == UserCommand::SIGN_IN) {
        return add_password_token(command, index, tokens);
    }
    UserChange change(command, *tokens);
    const Refusal refusal = change.run();
    std::optional<UserTable> users = refusal == Refusal::none ? change.take_result() : std::nullopt;
    if (users) {
        users->set_revision(index);
        auto next = std::make_shared<TokenTable>(*tokens);
        next->set_users(std::move(*users));
        tokens = std::move(next);
    }
    return refusal;
}

bool takes_access_away(const UserCommand& command) {
    const UserCommand::Action action = command.action();
    return action == UserCommand::REMOVE_USER || action == UserCommand::SET_PASSWORD ||
           action == UserCommand::REVOKE_ROLE || action == UserCommand::REMOVE_ROLE ||
           action == UserCommand::REVOKE_PERMISSION;
}

bool grows_users(const UserCommand& command) {
    const UserCommand::Action action = command.action();
    return action == UserCommand::ADD_USER || action == UserCommand::GRANT_ROLE ||
           action == UserCommand::ADD_ROLE || action == UserCommand::GRANT_PERMISSION;
}

}  // namespace cairn::fsm
