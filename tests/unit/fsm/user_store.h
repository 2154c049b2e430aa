// A state machine with etcd's users, and their commands in few words.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "cairn/server/v1/command.pb.h"
#include "fsm/state_editor.h"
#include "tests/support/etcd_requests.h"
#include "tests/unit/fsm/teams.h"

namespace cairn::fsm::test {

using authpb::Permission;
using server::v1::UserCommand;

constexpr TokenId root_id = 10;
constexpr TokenId alice_id = 11;
constexpr TokenId alice_token = 21;

// It has the form of a bcrypt hash. The state machine never checks a password.
inline std::string made_up_hash(char letter = 'a') {
    return "$2a$04$" + std::string(53, letter);
}

inline UserCommand user_command(UserCommand::Action action, const std::string& user = {},
                                const std::string& role = {}) {
    UserCommand command;
    command.set_action(action);
    command.set_user(user);
    command.set_role(role);
    return command;
}

inline UserCommand add_user(const std::string& name, TokenId id,
                            const std::string& hash = made_up_hash()) {
    UserCommand command = user_command(UserCommand::ADD_USER, name);
    command.set_user_id(id);
    command.set_password_hash(hash);
    return command;
}

inline UserCommand set_password(const std::string& name, const std::string& hash) {
    UserCommand command = user_command(UserCommand::SET_PASSWORD, name);
    command.set_password_hash(hash);
    return command;
}

inline UserCommand sign_in(const std::string& name, TokenId token,
                           const std::string& hash = made_up_hash()) {
    UserCommand command = user_command(UserCommand::SIGN_IN, name);
    command.set_password_hash(hash);
    command.set_token_hash(token_of(token, {}).hash);
    command.set_salt(made_up_hash('s').substr(0, 29));
    return command;
}

inline UserCommand add_role(const std::string& role) {
    return user_command(UserCommand::ADD_ROLE, {}, role);
}

inline UserCommand grant_role(const std::string& user, const std::string& role) {
    return user_command(UserCommand::GRANT_ROLE, user, role);
}

inline UserCommand revoke_role(const std::string& user, const std::string& role) {
    return user_command(UserCommand::REVOKE_ROLE, user, role);
}

inline UserCommand permit(const std::string& role, Permission::Type type, const std::string& key,
                          const std::string& end = {}) {
    UserCommand command = user_command(UserCommand::GRANT_PERMISSION, {}, role);
    command.mutable_permission()->set_permtype(type);
    command.mutable_permission()->set_key(key);
    command.mutable_permission()->set_range_end(end);
    return command;
}

inline UserCommand forbid(const std::string& role, const std::string& key,
                          const std::string& end = {}) {
    UserCommand command = permit(role, Permission::READ, key, end);
    command.set_action(UserCommand::REVOKE_PERMISSION);
    return command;
}

inline std::string encoded(const UserCommand& change) {
    server::v1::Command command;
    *command.mutable_users() = change;
    return command.SerializeAsString();
}

// An open store, until enable().
struct UserStore {
    explicit UserStore(Version version = latest_version) {
        std::string command;
        encode_version(version, command);
        apply(command, 0);
    }
    // Adds root, and alice with her token and the role "app", which allows nothing yet.
    void enable() {
        for (const UserCommand& command :
             {add_user("root", root_id), grant_role("root", "root"), add_user("alice", alice_id),
              add_role("app"), grant_role("alice", "app"), user_command(UserCommand::ENABLE),
              sign_in("alice", alice_token)}) {
            REQUIRE(run(command) == Refusal::none);
        }
    }
    // Makes it another store than the default one.
    void leave_default() {
        StateEditor(machine).set_tokens(
            tokens().for_store(machine.applied_index(), now_ns, now_ns));
    }

    Output apply(std::string command, TokenId sender) {
        if (sender != 0) {
            append_sender(sender, command);
        }
        events.clear();
        const Output output = machine.apply(machine.applied_index() + 1, now_ns, command, events);
        CHECK(is_coherent(output));
        last_command = std::move(command);
        return output;
    }
    Status status(const UserCommand& command, TokenId sender) {
        return apply(encoded(command), sender).status;
    }
    // As an administrator. A refusal must change nothing.
    Refusal run(const UserCommand& command) {
        const SharedTokens before = machine.tokens();
        const Output output = apply(encoded(command), before->is_of_store() ? 0 : root_id);
        REQUIRE(output.status == Status::ok);
        server::v1::EtcdOutput result;
        REQUIRE(result.ParseFromString(std::string(*output.value->bytes)));
        CHECK((result.refusal() == 0 || machine.tokens() == before));
        CHECK(machine.has_side_effects() == (machine.tokens() != before));
        return static_cast<Refusal>(result.refusal());
    }
    void change(const UserCommand& command) { REQUIRE(run(command) == Refusal::none); }

    Status set(const std::string& name, TokenId sender = alice_token) {
        std::string command;
        encode_set(name, "v", {}, false, command);
        return apply(command, sender).status;
    }
    Status create(const std::vector<Token>& created, TokenId sender) {
        std::string command;
        encode_create_tokens(created, command);
        return apply(command, sender).status;
    }
    // Creates a login and a session, as the dashboard does. The login's id is `session` + 1.
    void open_session(TokenId session, TokenId sender) {
        std::vector children{token_of(session + 1, {}), token_of(session, {})};
        children[0].kind = Token::Kind::login;
        children[0].parent = sender;
        children[1].kind = Token::Kind::session;
        children[1].parent = session + 1;
        children[0].deadline_ns = children[1].deadline_ns = 100 * second_ns;
        REQUIRE(create(children, sender) == Status::ok);
    }
    std::string snapshot() {
        std::string bytes;
        machine.begin_snapshot();
        CHECK_FALSE(machine.read_snapshot(SIZE_MAX, bytes));
        machine.end_snapshot();
        return bytes;
    }
    const TokenTable& tokens() const { return *machine.tokens(); }
    const UserTable& users() const { return tokens().users(); }

    StateMachine machine;
    std::int64_t now_ns = second_ns;
    std::string last_command;
    std::vector<Event> events;  // of that command
};

}  // namespace cairn::fsm::test
