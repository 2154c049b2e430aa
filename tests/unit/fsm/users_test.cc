// The commands for users and roles, and how their results are kept.
#include "fsm/access/users.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/history/redo.h"
#include "fsm/snapshot/snapshot.h"
#include "tests/unit/fsm/user_store.h"

namespace {

using namespace cairn;
using namespace cairn::fsm;
using namespace cairn::fsm::test;

const UserCommand enable_users = user_command(UserCommand::ENABLE);
const UserCommand disable_users = user_command(UserCommand::DISABLE);

UserCommand remove_user(const std::string& name) {
    return user_command(UserCommand::REMOVE_USER, name);
}

UserCommand remove_role(const std::string& name) {
    return user_command(UserCommand::REMOVE_ROLE, {}, name);
}

Role role_with(const std::string& name, std::size_t grant_count, std::size_t key_bytes = 1) {
    Role role{name};
    for (std::size_t number = 0; number < grant_count; ++number) {
        const std::string key = name + std::to_string(10'000 + number);
        role.grants.push_back({{key + std::string(key_bytes, 'k'), ""}});
    }
    return role;
}

// This saves the commands that would lead there.
void put_users(UserStore& store, UserTable users) {
    TokenTable tokens = store.tokens();
    tokens.set_users(std::move(users));
    StateEditor(store.machine).set_tokens(std::move(tokens));
}

TEST_CASE("users: they count only while they are enabled, which needs root") {
    UserStore store;
    CHECK(store.run(enable_users) == Refusal::no_root_user);
    store.change(add_user("root", root_id));
    CHECK(store.run(enable_users) == Refusal::no_root_role);
    store.change(grant_role("root", "root"));
    CHECK(store.run(sign_in("root", 20)) == Refusal::wrong_password);
    CHECK(store.set("a", 0) == Status::ok);

    store.change(enable_users);
    store.change(sign_in("root", 20));
    CHECK(store.set("a", 0) == Status::unauthorized);
    CHECK(store.set("a", 20) == Status::ok);
    CHECK(store.run(remove_user("root")) == Refusal::invalid_management);
    CHECK(store.run(remove_role("root")) == Refusal::invalid_management);
    CHECK(store.run(revoke_role("root", "root")) == Refusal::invalid_management);

    store.change(disable_users);
    CHECK(store.tokens().size() == 0);
    CHECK(store.set("a", 0) == Status::ok);
    store.change(enable_users);
    CHECK(store.set("a", 20) == Status::unauthorized);
}

TEST_CASE("users: a first token doesn't enable them, and any token keeps them enabled") {
    UserStore store;
    store.change(add_user("root", root_id));
    store.change(grant_role("root", "root"));
    CHECK(store.create({token_of(root_id, {{"", Access::admin}})}, 0) == Status::forbidden);
    REQUIRE(store.create({token_of(admin, {{"", Access::admin}})}, 0) == Status::ok);
    CHECK(store.set("a", root_id) == Status::unauthorized);
    REQUIRE(store.status(enable_users, admin) == Status::ok);
    CHECK(store.run(disable_users) == Refusal::tokens_remain);
    CHECK(store.run(add_user("bob", admin)) == Refusal::invalid_management);

    std::string revocation;
    encode_revoke_token(admin, revocation);
    REQUIRE(store.apply(revocation, root_id).status == Status::ok);
    SUBCASE("in the default store") {
        CHECK(store.run(disable_users) == Refusal::none);
    }
    SUBCASE("in another store") {
        store.leave_default();
        CHECK(store.run(disable_users) == Refusal::tokens_remain);
    }
}

TEST_CASE("users: each wrong command has its refusal") {
    UserStore store;
    store.enable();
    store.change(permit("app", Permission::READ, "a", "b"));
    const std::string too_long(user_name_bytes_max + 1, 'n');
    const std::string too_costly = "$2a$15$" + made_up_hash().substr(7);
    const std::vector<std::pair<UserCommand, Refusal>> cases{
        {add_user("", 50), Refusal::no_user_name},
        {add_user(too_long, 50), Refusal::auth_name_too_long},
        {add_user("\xff", 50), Refusal::auth_name_too_long},
        {add_user("alice", 50), Refusal::user_exists},
        {add_user("bob", 0), Refusal::invalid_management},
        {add_user("bob", alice_id), Refusal::invalid_management},
        {add_user("bob", alice_token), Refusal::invalid_management},
        {add_user("bob", 50, "plain text"), Refusal::invalid_management},
        {add_user("bob", 50, too_costly), Refusal::invalid_management},
        {remove_user("bob"), Refusal::user_not_found},
        {set_password("bob", made_up_hash()), Refusal::user_not_found},
        {set_password("alice", ""), Refusal::invalid_management},
        {grant_role("bob", "app"), Refusal::user_not_found},
        {grant_role("alice", "ops"), Refusal::role_not_found},
        {revoke_role("bob", "app"), Refusal::user_not_found},
        {revoke_role("alice", "ops"), Refusal::role_not_granted},
        {add_role(""), Refusal::no_role_name},
        {add_role(too_long), Refusal::auth_name_too_long},
        {add_role("app"), Refusal::role_exists},
        {remove_role("ops"), Refusal::role_not_found},
        {user_command(UserCommand::GRANT_PERMISSION, {}, "app"), Refusal::no_permission},
        {permit("ops", Permission::READ, "a"), Refusal::role_not_found},
        {permit("app", Permission::READ, "", zero_byte), Refusal::invalid_management},
        {permit("app", Permission::READ, "b", "b"), Refusal::invalid_management},
        {permit("app", Permission::READ, "b", "a"), Refusal::invalid_management},
        {permit("app", static_cast<Permission::Type>(3), "a"), Refusal::invalid_management},
        {permit("app", Permission::READ, std::string(any_name_bytes_max + 2, 'k')),
         Refusal::invalid_management},
        {forbid("ops", "a", "b"), Refusal::role_not_found},
        {forbid("app", "a"), Refusal::permission_not_granted},
        {sign_in("bob", 50), Refusal::wrong_password},
        {sign_in("root", 50, made_up_hash('b')), Refusal::wrong_password},
        {sign_in("root", alice_token), Refusal::invalid_management},
        {sign_in("alice", 50), Refusal::wrong_password},  // another node was faster
        {user_command(UserCommand::ACTION_UNSPECIFIED), Refusal::invalid_management},
        {user_command(static_cast<UserCommand::Action>(99)), Refusal::invalid_management}};
    for (const auto& each : cases) {
        CAPTURE(each.first.ShortDebugString().substr(0, 200));
        CHECK(store.run(each.first) == each.second);
    }
    CHECK(store.run(add_user(too_long.substr(1), 50)) == Refusal::none);
}

TEST_CASE("users: a repeated command changes nothing") {
    UserStore store;
    store.enable();
    store.change(permit("app", Permission::READ, "a"));
    store.change(add_user("host", 50, ""));
    const SharedTokens before = store.machine.tokens();
    for (const UserCommand& command :
         {enable_users, grant_role("alice", "app"), permit("app", Permission::READ, "a"),
          set_password("alice", made_up_hash()), sign_in("alice", alice_token),
          set_password("host", made_up_hash())}) {
        store.change(command);
        CHECK(store.machine.tokens() == before);
    }
    CHECK(store.run(sign_in("host", 51, "")) == Refusal::wrong_password);
}

TEST_CASE("users: only administrators change them, and only from cluster version 22 on") {
    UserStore store;
    store.enable();
    store.change(permit("app", Permission::READWRITE, zero_byte, zero_byte));
    REQUIRE(store.create({token_of(heavy, {{"", Access::write}})}, root_id) == Status::ok);
    const SharedTokens before = store.machine.tokens();
    for (int number = UserCommand::ENABLE; number < UserCommand::SIGN_IN; ++number) {
        CAPTURE(number);
        UserCommand command = set_password("alice", made_up_hash('b'));
        command.set_action(static_cast<UserCommand::Action>(number));
        command.set_role("root");
        CHECK(store.status(command, alice_token) == Status::forbidden);
        CHECK(store.status(command, heavy) == Status::forbidden);
        CHECK(store.status(command, 0) == Status::unauthorized);
        CHECK(store.status(command, 99) == Status::unauthorized);
    }
    CHECK(store.machine.tokens() == before);
    store.change(grant_role("alice", "root"));
    CHECK(store.status(revoke_role("alice", "root"), alice_token) == Status::ok);
    CHECK(store.status(grant_role("alice", "root"), alice_token) == Status::forbidden);

    UserStore earlier(users_version - 1);
    CHECK(earlier.status(add_user("root", root_id), 0) == Status::invalid);
    CHECK(earlier.status(sign_in("root", 20), 0) == Status::invalid);
    CHECK(earlier.tokens().empty());
}

TEST_CASE("users: token commands neither make nor end a user or its password token") {
    UserStore store;
    store.enable();
    for (const TokenId id : {alice_id, alice_token}) {
        std::string revocation;
        encode_revoke_token(id, revocation);
        CHECK(store.apply(revocation, root_id).status == Status::not_found);
    }
    for (const Token::Kind kind : {Token::Kind::user, Token::Kind::password}) {
        Token forged = token_of(50, {});
        forged.kind = kind;
        forged.parent = root_id;
        forged.salt = sign_in("root", 50).salt();
        CHECK(store.create({forged}, root_id) == Status::invalid);
    }
    // The oldest logins end when there are too many, and the password token is older.
    for (TokenId session = 100; session <= 100 + 2 * token_children_max; session += 2) {
        store.open_session(session, alice_id);
    }
    CHECK(store.tokens().find(100) == nullptr);
    CHECK(store.tokens().password_token_of(alice_id) == store.tokens().find(alice_token));
    CHECK(store.tokens().find(alice_token) != nullptr);
}

TEST_CASE("users: a role, and all roles of a user together, have at most 1,000 permissions") {
    UserStore store;
    store.enable();
    UserTable users = store.users();
    REQUIRE(users.put_role(role_with("app", role_grants_max - 1)) == Refusal::none);
    put_users(store, std::move(users));
    store.change(add_role("ops"));
    store.change(permit("ops", Permission::READ, "x"));
    store.change(grant_role("alice", "ops"));
    CHECK(store.run(permit("ops", Permission::READ, "y")) == Refusal::too_many_grants);
    store.change(permit("app", Permission::READ, "x"));  // alice has this one already
    CHECK(store.run(permit("app", Permission::READ, "y")) == Refusal::too_many_grants);
    store.change(permit("app", Permission::READ, "x"));
    store.change(revoke_role("alice", "ops"));
    store.change(permit("ops", Permission::READ, "y"));
    CHECK(store.run(grant_role("alice", "ops")) == Refusal::too_many_grants);
}

TEST_CASE("users: their number has a limit, which spares the tokens") {
    UserStore store;
    store.enable();
    UserTable users = store.users();
    for (TokenId id = 100; users.user_count() < users_max; ++id) {
        REQUIRE(users.put_user({.id = id, .name = std::to_string(id)}) == Refusal::none);
    }
    put_users(store, std::move(users));
    CHECK(store.run(add_user("bob", 50)) == Refusal::too_many_users);
    CHECK(store.create({token_of(heavy, {{"", Access::write}})}, root_id) == Status::ok);
    store.change(remove_user("alice"));
    CHECK(store.run(add_user("bob", 50)) == Refusal::none);
}

TEST_CASE("users: their memory has a limit, and all of it is given back") {
    UserStore store;
    store.enable();
    const std::size_t bytes_before = store.tokens().memory_bytes();
    UserTable users = store.users();
    REQUIRE(users.put_role(role_with("big", 100, 1'000)) == Refusal::none);
    put_users(store, std::move(users));
    // A user with several roles has rights of its own.
    Refusal refusal = Refusal::none;
    TokenId end = 100;
    for (; refusal == Refusal::none && end < 300; ++end) {
        store.change(add_user(std::to_string(end), end));
        store.change(grant_role(std::to_string(end), "app"));
        refusal = store.run(grant_role(std::to_string(end), "big"));
    }
    CHECK(refusal == Refusal::too_many_users);
    CHECK(store.users().memory_bytes() <= user_table_bytes_max);
    CHECK(3 * store.tokens().encode().size() <= store.users().memory_bytes());
    store.change(remove_role("big"));
    for (TokenId id = 100; id < end; ++id) {
        store.change(remove_user(std::to_string(id)));
    }
    CHECK(store.tokens().memory_bytes() == bytes_before);
}

TEST_CASE("users: a suspended store only lets them lose access, and not during a move") {
    UserStore store;
    store.enable();
    store.change(permit("app", Permission::READ, "a"));
    store.leave_default();
    StateEditor(store.machine).set_suspension({.is_suspended = true});
    for (const UserCommand& command :
         {enable_users, add_user("bob", 50), add_role("ops"), grant_role("alice", "root"),
          permit("app", Permission::READ, "b"), sign_in("root", 20)}) {
        CHECK(store.status(command, 0) == Status::suspended);
    }
    for (const UserCommand& command :
         {forbid("app", "a"), revoke_role("alice", "app"), remove_role("app"),
          set_password("alice", made_up_hash('b')), remove_user("alice")}) {
        StateEditor(store.machine).set_suspension({true, {StoreMove::Stage::leaving, 1}});
        CHECK(store.status(command, 0) == Status::suspended);
        StateEditor(store.machine).set_suspension({.is_suspended = true});
        CHECK(store.run(command) == Refusal::none);
    }
    CHECK(store.users().user_count() == 1);
}

TEST_CASE("users: a snapshot brings them back with their rights, tokens and sessions") {
    UserStore store;
    store.change(add_role("unused"));
    CHECK(loaded_from(store.snapshot()).tokens()->users().find_role("unused") != nullptr);
    store.enable();
    store.change(permit("app", Permission::READWRITE, "a", "b"));
    store.change(add_user("a/\n" + std::string(200, 'n'), 50));
    store.change(sign_in("a/\n" + std::string(200, 'n'), 51));
    store.change(add_user("host", 52, ""));
    store.open_session(30, alice_token);
    store.open_session(40, alice_id);
    const std::string bytes = store.snapshot();
    const std::uint64_t digest = store.machine.digest();
    const std::size_t memory_bytes = store.tokens().memory_bytes();

    store.machine = loaded_from(bytes);
    CHECK(store.machine.digest() == digest);
    CHECK(store.snapshot() == bytes);
    CHECK(store.tokens().memory_bytes() == memory_bytes);
    for (const TokenId sender : {alice_id, alice_token, TokenId{30}, TokenId{40}}) {
        CHECK(store.set("a", sender) == Status::ok);
        CHECK(store.set("b", sender) == Status::forbidden);
    }
    store.change(forbid("app", "a", "b"));
    CHECK(store.set("a", 30) == Status::forbidden);
}

TEST_CASE("users: a damaged snapshot is refused, and so is one of version 21 that has users") {
    UserStore store;
    store.enable();
    const auto loads = [](const std::string& bytes) {
        SnapshotLoader loader;
        loader.feed(bytes);
        LoadFailure failure;
        return loader.finish(failure).has_value();
    };
    const std::string whole = store.snapshot();
    for (std::size_t i = 0; i < whole.size(); ++i) {
        std::string damaged = whole;
        damaged[i] ^= 1;
        CHECK_FALSE_MESSAGE(loads(damaged), i);
    }
    for (const Version version : {users_version - 1, users_version}) {
        UserStore other(version);
        UserTable users;
        REQUIRE(users.put_role({"app"}) == Refusal::none);
        put_users(other, std::move(users));
        CHECK(loads(other.snapshot()) == (version == users_version));
    }
}

TEST_CASE("users: a table that no state machine writes isn't decoded") {
    UserStore store;
    store.enable();
    store.change(permit("app", Permission::READ, "a", "b"));
    using Table = server::v1::TokenTable;
    // The table has alice and then root, one role, and one token.
    const auto decodes = [bytes = store.tokens().encode()](void (*damage)(Table&)) {
        Table table;
        REQUIRE(table.ParseFromString(bytes));
        damage(table);
        return TokenTable::decode(table.SerializeAsString()).has_value();
    };
    static constexpr auto user = [](Table& table, int number) {
        return table.mutable_users()->mutable_users(number);
    };
    static constexpr auto role = [](Table& table) {
        return table.mutable_users()->mutable_roles(0);
    };
    CHECK(decodes([](Table&) {}));
    int number = 0;
    for (void (*const damage)(Table&) : std::vector<void (*)(Table&)>{
             [](Table& t) { user(t, 1)->set_id(0); },
             [](Table& t) { user(t, 1)->set_id(alice_id); },
             [](Table& t) { user(t, 1)->set_id(alice_token); },
             [](Table& t) { user(t, 1)->mutable_user()->clear_roles(); },
             [](Table& t) { user(t, 1)->mutable_user()->add_roles("app"); },
             [](Table& t) { user(t, 1)->mutable_user()->set_password("plain text"); },
             [](Table& t) { user(t, 0)->mutable_user()->clear_password(); },
             [](Table& t) { user(t, 0)->mutable_user()->clear_name(); },
             [](Table& t) { t.mutable_users()->mutable_users()->SwapElements(0, 1); },
             [](Table& t) { t.mutable_users()->mutable_users()->RemoveLast(); },
             [](Table& t) { t.mutable_users()->add_roles()->set_name("app"); },
             [](Table& t) { t.mutable_users()->set_is_enabled(false); },
             [](Table& t) { role(t)->mutable_keypermission(0)->set_range_end("a"); },
             [](Table& t) { role(t)->mutable_keypermission(0)->clear_key(); },
             [](Table& t) { t.mutable_tokens(0)->set_parent(root_id); },
             [](Table& t) { t.mutable_tokens(0)->set_parent(99); },
             [](Table& t) { t.mutable_tokens(0)->clear_salt(); },
             [](Table& t) { t.mutable_tokens(0)->set_deadline_ns(1); },
             [](Table& t) { t.mutable_tokens(0)->set_kind(3); },
             [](Table& t) { t.mutable_tokens(0)->add_grants()->set_access(3); },
             [](Table& t) {  // a second password token
                 server::v1::Token& second = *t.add_tokens() = t.tokens(0);
                 second.set_id(50);
                 second.set_hash(token_of(50, {}).hash);
             }}) {
        CAPTURE(number);
        CHECK_FALSE(decodes(damage));
        ++number;
    }
}

TEST_CASE("users: the history brings a backup's users up to date, also one of version 21") {
    UserStore store(users_version - 1);
    StateMachine restored = loaded_from(store.snapshot());
    std::string raise;
    encode_version(users_version, raise);
    store.apply(raise, 0);
    Redo redo(restored);
    for (const UserCommand& command :
         {add_user("root", root_id), grant_role("root", "root"), enable_users,
          add_user("alice", alice_id), add_role("app"), add_role("app"), grant_role("alice", "app"),
          permit("app", Permission::READWRITE, "a"), sign_in("alice", alice_token),
          set_password("alice", made_up_hash('b')), sign_in("alice", 22, made_up_hash('b'))}) {
        store.run(command);
        if (store.machine.has_side_effects()) {
            REQUIRE(
                redo.add_side_effects(store.machine.applied_index(), store.machine.utc_ns(),
                                      Redo::side_effects_of(store.machine, store.last_command)));
        }
    }
    REQUIRE(redo.finish());
    CHECK(restored.version() == users_version);
    CHECK(restored.tokens()->encode() == store.tokens().encode());
    store.machine = std::move(restored);
    CHECK(store.set("a", 22) == Status::ok);
    CHECK(store.set("a", alice_token) == Status::unauthorized);
}

TEST_CASE("users: every name has a form that the history can show") {
    CHECK(author_name("alice@example.com") == "alice@example.com");
    for (const std::string& name :
         {std::string("."), std::string(".."), std::string("/"), std::string("a//b"),
          std::string("a\nb"), std::string(99, 'n') + "é", std::string(256, '.')}) {
        CAPTURE(name);
        Token token = token_of(1, {{"", Access::read}});
        token.name = author_name(name);
        CHECK(is_valid_token(token));
    }
}

}  // namespace
