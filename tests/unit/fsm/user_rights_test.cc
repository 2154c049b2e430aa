// What the state machine lets a user write.
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/etcd/leases.h"
#include "tests/unit/fsm/user_store.h"

namespace {

using namespace cairn;
using namespace cairn::fsm;
using namespace cairn::fsm::test;

constexpr TokenId alice_session = 30;
constexpr TokenId certificate_session = 40;

struct Alice : UserStore {
    Alice() { enable(); }

    void may(Permission::Type type, const std::string& key, const std::string& end = {}) {
        change(permit("app", type, key, end));
    }
    // A write that isn't allowed must change nothing.
    bool passes(const std::string& command, TokenId sender = alice_token) {
        const Status result = apply(command, sender).status;
        REQUIRE((result == Status::ok || (result == Status::forbidden && events.empty())));
        return result == Status::ok;
    }
    bool passes(const TxnRequest& txn) { return passes(etcd_command(txn)); }
    bool passes(const RequestOp& operation) { return passes(txn_of({operation})); }
    bool passes(const Operations& operations) {
        std::string command;
        encode_transaction(operations.transaction, command);
        return passes(command);
    }
    // For the user itself, its token, and a session of each.
    std::vector<Status> set_by_all(const std::string& name) {
        return {set(name, alice_id), set(name, certificate_session), set(name, alice_token),
                set(name, alice_session)};
    }
    void open_sessions() {
        open_session(alice_session, alice_token);
        open_session(certificate_session, alice_id);
    }
};

RequestOp put_with_prev_kv(const std::string& key) {
    RequestOp operation = put_op(key);
    operation.mutable_request_put()->set_prev_kv(true);
    return operation;
}

TEST_CASE("user rights: tokens and sessions follow every change at once") {
    Alice alice;
    alice.open_sessions();
    const std::vector allowed(4, Status::ok);
    const std::vector forbidden(4, Status::forbidden);
    CHECK(alice.set_by_all("a") == forbidden);
    for (const UserCommand& loss :
         {forbid("app", "a"), permit("app", Permission::READ, "a"), revoke_role("alice", "app"),
          user_command(UserCommand::REMOVE_ROLE, {}, "app")}) {
        CAPTURE(loss.ShortDebugString());
        alice.may(Permission::READWRITE, "a");
        alice.change(grant_role("alice", "app"));
        CHECK(alice.set_by_all("a") == allowed);
        CHECK(alice.events.at(0).attribution.author() == "alice");
        CHECK(alice.set("a", alice_session + 1) == Status::forbidden);  // the login
        const SharedTokens published = alice.machine.tokens();
        alice.change(loss);
        CHECK(alice.set_by_all("a") == forbidden);
        CHECK(published->find(alice_session)->allows({Access::write, "a"}));
    }
    // A new role with the old name has no users.
    alice.change(add_role("app"));
    alice.may(Permission::READWRITE, "a");
    CHECK(alice.set_by_all("a") == forbidden);
}

TEST_CASE("user rights: a new password ends the token and its sessions") {
    Alice alice;
    alice.may(Permission::READWRITE, "a");
    alice.open_sessions();
    alice.change(set_password("alice", made_up_hash('b')));
    CHECK(alice.set_by_all("a") ==
          std::vector{Status::ok, Status::ok, Status::unauthorized, Status::unauthorized});
    // A node has checked the old password just before the change.
    CHECK(alice.run(sign_in("alice", 22)) == Refusal::wrong_password);
    alice.change(sign_in("alice", 23, made_up_hash('b')));
    CHECK(alice.set("a", 23) == Status::ok);
}

TEST_CASE("user rights: a new user with the name of a deleted one inherits nothing") {
    Alice alice;
    alice.may(Permission::READWRITE, "a");
    alice.open_sessions();
    alice.change(user_command(UserCommand::REMOVE_USER, "alice"));
    alice.change(add_user("alice", 50));
    CHECK(alice.set_by_all("a") == std::vector(4, Status::unauthorized));
    CHECK(alice.set("a", 50) == Status::forbidden);
}

TEST_CASE("user rights: a permission for one key is none for its prefix") {
    Alice alice;
    alice.may(Permission::READWRITE, "a/");
    REQUIRE(alice.passes(etcd_command(txn_of({put_op("a/secret")})), root_id));
    CHECK(alice.passes(put_op("a/")));
    CHECK_FALSE(alice.passes(Operations().remove_prefix("a/")));
    CHECK_FALSE(alice.passes(delete_op("a/", "a0")));
    CHECK_FALSE(alice.passes(delete_op("a/", zero_byte)));
    CHECK(alice.machine.get("a/secret"));

    // Permissions of several roles add up.
    alice.may(Permission::READWRITE, "a/", "a/m");
    CHECK_FALSE(alice.passes(Operations().remove_prefix("a/")));
    alice.change(add_role("ops"));
    alice.change(permit("ops", Permission::READWRITE, "a/m", "a0"));
    alice.change(grant_role("alice", "ops"));
    CHECK_FALSE(alice.passes(delete_op("a/", "a0" + zero_byte)));
    CHECK(alice.passes(Operations().remove_prefix("a/")));
    CHECK_FALSE(alice.machine.get("a/secret"));
}

TEST_CASE("user rights: the permission write allows nothing that reveals a value") {
    Alice alice;
    alice.may(Permission::WRITE, "a", "b");
    CHECK(alice.passes(put_op("a")));
    CHECK(alice.passes(delete_op("a", "b")));
    TxnRequest compares = txn_of({put_op("a")});
    compares.add_compare()->set_key("a");
    const std::vector revealing{txn_of({put_with_prev_kv("a")}), txn_of({delete_op("a", {}, true)}),
                                txn_of({put_op("a"), range_op("a")}), compares};
    for (const TxnRequest& txn : revealing) {
        CHECK_FALSE(alice.passes(txn));
    }
    CHECK(alice.set("a") == Status::forbidden);

    alice.may(Permission::READ, "a");
    for (const TxnRequest& txn : revealing) {
        CHECK(alice.passes(txn));
    }
    CHECK(alice.set("a") == Status::ok);
    CHECK_FALSE(alice.passes(delete_op("a", "b", true)));
}

TEST_CASE("user rights: both branches of a transaction count, at any depth") {
    Alice alice;
    alice.may(Permission::READWRITE, "a", "b");
    alice.may(Permission::WRITE, "w");
    TxnRequest compares;
    compares.add_compare()->set_key("a");
    compares.mutable_compare(0)->set_range_end("c");
    const auto places_of = [](const RequestOp& operation) {
        return std::vector{txn_of({operation}), txn_of({}, {operation}),
                           txn_of({nested_op(txn_of({operation}))}),
                           txn_of({}, {nested_op(txn_of({nested_op(txn_of({}, {operation}))}))})};
    };
    for (const RequestOp& operation : {put_op("b"), range_op("a", "c"), delete_op("a", zero_byte),
                                       put_with_prev_kv("w"), nested_op(compares)}) {
        for (const TxnRequest& txn : places_of(operation)) {
            CAPTURE(txn.ShortDebugString());
            CHECK_FALSE(alice.passes(txn));
        }
    }
    for (const TxnRequest& txn : places_of(delete_op("a", "b", true))) {
        CHECK(alice.passes(txn));
    }
}

TEST_CASE("user rights: a user's lease is for all who may write its keys") {
    Alice alice;
    REQUIRE(alice.passes(grant_command(1)));  // without any permission
    alice.may(Permission::WRITE, "a", "b");
    alice.may(Permission::WRITE, "c");
    CHECK(alice.passes(txn_of({put_op("a1", "x", 1), put_op("a2", "x", 1), put_op("c", "x", 1)})));
    CHECK(alice.passes(renew_command(1)));

    // This key lies between two that alice may write.
    REQUIRE(alice.passes(etcd_command(txn_of({put_op("b", "x", 1)})), root_id));
    CHECK_FALSE(alice.passes(renew_command(1)));
    CHECK_FALSE(alice.passes(revoke_command(1)));
    CHECK_FALSE(alice.passes(nested_op(txn_of({put_op("a3", "x", 1)}))));

    REQUIRE(
        alice.create(
            {token_of(heavy, {{"a", Access::write}, {"b", Access::write}, {"c", Access::write}})},
            root_id) == Status::ok);
    CHECK(alice.passes(revoke_command(1), heavy));
    CHECK_FALSE(alice.machine.get("a1"));
}

TEST_CASE("user rights: a token's lease is not for a user with the token's name") {
    Alice alice;
    Token namesake = token_of(heavy, {{"a", Access::write}});
    namesake.name = "alice";
    REQUIRE(alice.create({namesake}, root_id) == Status::ok);
    REQUIRE(alice.passes(grant_command(1), heavy));
    alice.may(Permission::READWRITE, "a", "b");
    CHECK_FALSE(alice.passes(renew_command(1)));
    CHECK_FALSE(alice.passes(revoke_command(1)));
    CHECK_FALSE(alice.passes(put_op("a", "x", 1)));
    CHECK(alice.passes(renew_command(1), heavy));
}

TEST_CASE("user rights: only a permission for all keys reaches the leases, or compacts") {
    Alice alice;
    REQUIRE(alice.passes(grant_command(1), root_id));
    alice.may(Permission::READWRITE, zero_byte, "z");
    CHECK(alice.passes(delete_op(zero_byte, "z")));
    CHECK_FALSE(alice.passes(Operations().get(lease_name(1))));
    CHECK_FALSE(alice.passes(Operations().remove(lease_name(1))));
    CHECK_FALSE(alice.passes(Operations().remove_prefix(".etcd")));
    CHECK_FALSE(alice.passes(compact_command(2)));
    CHECK(alice.machine.get(lease_name(1)));

    alice.may(Permission::READWRITE, "z", zero_byte);
    CHECK(alice.passes(Operations().get(lease_name(1))));
    CHECK(alice.passes(compact_command(2)));
}

TEST_CASE("user rights: only an administrator takes a certificate name from its user") {
    UserStore store;
    store.enable();
    cairn::server::v1::Command command;
    command.mutable_store()->set_release(0);
    command.mutable_store()->mutable_certificates()->add_ids(BoundCertificates::id_of("alice"));
    auto& change = *command.mutable_store()->mutable_certificate_change();
    change.add_names("alice");
    CHECK(store.apply(command.SerializeAsString(), 0).status == Status::conflict);
    change.set_action(cairn::server::v1::CertificateChange::RESERVE);
    CHECK(store.apply(command.SerializeAsString(), alice_token).status != Status::ok);
    CHECK_FALSE(store.machine.catalog()->certificates().has("alice"));
    CHECK(store.apply(command.SerializeAsString(), root_id).status == Status::ok);
    CHECK(store.machine.catalog()->certificates().has("alice"));
}

}  // namespace
