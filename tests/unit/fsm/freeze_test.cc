#include "fsm/stores/freeze.h"

#include <string>

#include <doctest/doctest.h>

#include "cairn/server/v1/command.pb.h"
#include "fsm/state_editor.h"
#include "tests/unit/fsm/teams.h"

namespace {

using namespace cairn::fsm;
using namespace cairn::fsm::test;
using cairn::server::v1::Command;
using cairn::server::v1::FreezeCommand;

struct FreezeRig : Teams {
    FreezeRig() {
        StateEditor(machine).set_tokens(
            machine.tokens()->for_store(machine.applied_index(), now_ns, now_ns));
    }
    Status change(void (FreezeCommand::*set_field)(StoreId), StoreId id) {
        Command command;
        *command.mutable_freeze() = conditions;
        (command.mutable_freeze()->*set_field)(id);
        return apply(command.SerializeAsString()).status;
    }
    Status suspend(const Suspension& suspension) {
        Command command;
        *command.mutable_freeze() = conditions;
        suspension.encode(*command.mutable_freeze()->mutable_set_suspension());
        return apply(command.SerializeAsString()).status;
    }
    Status revoke(TokenId id, Index reservation = 0) {
        Command command;
        command.mutable_tokens()->set_revoke(id);
        command.mutable_tokens()->set_reservation(reservation);
        return apply(command.SerializeAsString()).status;
    }

    FreezeCommand conditions;
};

TEST_CASE("suspension: only a revocation passes, and not during a move") {
    FreezeRig rig;
    const Suspension leaving{true, {StoreMove::Stage::leaving, 7, 8, "other:8080"}};
    REQUIRE(rig.suspend(leaving) == Status::ok);
    rig.reload();
    CHECK(rig.machine.freeze().suspension == leaving);
    CHECK(rig.revoke(heavy) == Status::suspended);
    rig.suspend({true});
    CHECK(rig.revoke(heavy) == Status::ok);
    CHECK(rig.set(light, "a", 1).status == Status::suspended);
    CHECK(rig.run(light, Operations().put("a", 1), "key") == Status::suspended);
    rig.suspend({});
    CHECK(rig.run(light, Operations().put("a", 1), "key") == Status::ok);
}

TEST_CASE("suspension: tokens expire meanwhile, and values only afterwards") {
    FreezeRig rig;
    Token brief = token_of(9, {{"", Access::backup}});
    brief.deadline_ns = 20 * second_ns;
    REQUIRE(rig.create(brief) == Status::ok);
    rig.set(light, "a", 1);
    REQUIRE(rig.run(light, Operations().touch("a", 10)) == Status::ok);
    rig.suspend({true});
    rig.now_ns += 30 * second_ns;
    rig.apply({});
    CHECK(rig.machine.get("a").has_value());
    CHECK(rig.machine.tokens()->find(9) == nullptr);
    CHECK(rig.machine.next_deadline_ns() == 0);
    rig.suspend({});
    rig.reload();
    CHECK_FALSE(rig.machine.get("a").has_value());
}

TEST_CASE("suspension: a decision that was made for another state fails") {
    FreezeRig rig;
    Suspension().encode(*rig.conditions.mutable_expected_suspension());
    REQUIRE(rig.suspend({true}) == Status::ok);
    CHECK(rig.suspend({}) == Status::conflict);
    CHECK(rig.change(&FreezeCommand::set_freeze, 20) == Status::conflict);
}

TEST_CASE("freeze: a store takes no write until the thaw for its successor") {
    FreezeRig rig;
    REQUIRE(rig.change(&FreezeCommand::set_freeze, 20) == Status::ok);
    rig.reload();
    CHECK(rig.change(&FreezeCommand::set_freeze, 21) == Status::frozen);
    rig.change(&FreezeCommand::set_thaw, 21);
    CHECK(rig.set(light, "a", 1).status == Status::frozen);
    CHECK(rig.run(light, Operations().put("a", 1), "key") == Status::frozen);
    CHECK(rig.revoke(light) == Status::frozen);
    rig.change(&FreezeCommand::set_thaw, 20);
    CHECK(rig.run(light, Operations().put("a", 1), "key") == Status::ok);

    rig.change(&FreezeCommand::set_freeze, Freeze::deletion);
    rig.change(&FreezeCommand::set_thaw, Freeze::deletion);
    CHECK(rig.machine.freeze().is_frozen());
}

TEST_CASE("freeze: it fails if the store has got a value or lost a token") {
    FreezeRig rig;
    rig.conditions.set_only_if_empty(true);
    rig.conditions.set_tokens_digest(digest_of_tokens(*rig.machine.tokens()));
    REQUIRE(rig.change(&FreezeCommand::set_freeze, 20) == Status::ok);
    rig.change(&FreezeCommand::set_thaw, 20);
    SUBCASE("a value") {
        rig.set(light, "a", 1);
    }
    SUBCASE("a token") {
        rig.revoke(light);
    }
    CHECK(rig.change(&FreezeCommand::set_freeze, 21) == Status::conflict);
    CHECK_FALSE(rig.machine.freeze().is_frozen());
}

TEST_CASE("freeze: the fence stops token commands whose reservation was given up") {
    FreezeRig rig;
    rig.change(&FreezeCommand::set_fence, 30);
    rig.change(&FreezeCommand::set_fence, 20);
    rig.reload();
    CHECK(rig.revoke(light, 30) == Status::frozen);
    CHECK(rig.revoke(light, 31) == Status::ok);
    CHECK(rig.revoke(heavy) == Status::ok);
}

}  // namespace
