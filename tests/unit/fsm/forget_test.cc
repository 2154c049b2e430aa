// The command that erases the past from the state: events, earlier versions and deleted names.
#include <string>
#include <vector>

#include "cairn/server/v1/command.pb.h"
#include "tests/support/past_list.h"
#include "tests/unit/fsm/teams.h"

namespace cairn::fsm::test {
namespace {

Status forget(Teams& teams, Index index, TokenId sender = admin) {
    std::string command;
    encode_forget(index, command);
    if (sender != 0) {
        append_sender(sender, command);
    }
    return teams.apply(command).status;
}

// Returns the index up to which the tests forget. Each value has another size.
Index write_past(Teams& teams) {
    teams.set(light, "kept", 1);
    teams.set(light, "changed", 2);
    teams.set(light, "changed", 3);
    teams.set(light, "deleted early", 4);
    teams.run(light, Operations().remove("deleted early").get("kept").get("changed"), "key");
    teams.set(light, "deleted late", 5);
    teams.set(light, "deleted late", 6);
    const Index index = teams.machine.applied_index();
    teams.set(light, "changed", 7);
    teams.run(light, Operations().remove("deleted late"));
    return index;
}

}  // namespace

TEST_CASE("forget: what had ended by then is gone, also after a restart") {
    Teams teams;
    const Index index = write_past(teams);
    REQUIRE(teams.versions("changed") == 3);
    REQUIRE(teams.versions("deleted early") == 2);
    REQUIRE(teams.versions("deleted late") == 3);
    const std::uint64_t bytes = teams.machine.sizes().versions_bytes;
    REQUIRE(forget(teams, index) == Status::ok);
    CHECK(teams.machine.sizes().versions_bytes < bytes);
    const std::uint64_t digest = teams.machine.digest();
    for (int start = 0; start < 2; ++start) {
        CHECK(teams.machine.digest() == digest);
        CHECK(teams.machine.forgotten_index() == index);
        CHECK(teams.versions("kept") == 1);
        CHECK(teams.versions("changed") == 2);
        CHECK(teams.versions("deleted early") == 0);
        CHECK(teams.versions("deleted late") == 2);
        CHECK_FALSE(list_at(teams.machine, {}, index - 1));
        CHECK(list_at(teams.machine, {}, index).value_or(Page()).items.size() == 3);
        teams.reload();
    }
    CHECK(forget(teams, index - 3) == Status::ok);
    CHECK(teams.machine.forgotten_index() == index);
    CHECK(forget(teams, teams.machine.applied_index()) == Status::ok);
    CHECK(teams.machine.sizes().versions_bytes == 0);
    CHECK(teams.machine.size() == 2);
}

TEST_CASE("forget: since version 17, idempotency results keep only current values") {
    for (const Version version : {erased_results_version - 1, erased_results_version}) {
        Teams teams({}, version);
        REQUIRE(forget(teams, write_past(teams)) == Status::ok);
        teams.reload();
        const Output retry = teams.apply(command_of(Operations().remove("kept"), light, "key"));
        REQUIRE(retry.replayed);
        server::v1::TransactionOutput output;
        REQUIRE(
            output.ParseFromString(std::string(retry.value.value_or(Value()).bytes.or_empty())));
        CHECK(output.results(1).get().value().value() == "x");
        CHECK(output.results(2).get().value().value().empty() ==
              (version == erased_results_version));
    }
}

TEST_CASE("forget: values that were overdue stay hidden, also if a snapshot lacks the entry") {
    Teams teams;
    std::string command;
    for (int i = 0; i < 1000; ++i, command.clear()) {
        encode_set(std::to_string(i), "", second_ns, false, command);
        append_sender(light, command);
        teams.apply(command);
    }
    teams.now_ns += second_ns;
    teams.apply({});
    const Index overdue = teams.machine.applied_index();
    REQUIRE(teams.machine.has_overdue());
    Index moment = overdue;
    SUBCASE("its events are forgotten") {
        REQUIRE(forget(teams, overdue) == Status::ok);
    }
    SUBCASE("memory has dropped them") {
        teams.apply({});
        teams.apply({});
        teams.machine.limit_history({.events_max = 1});
    }
    SUBCASE("it had none") {
        server::v1::Command compact;
        compact.mutable_etcd()->set_compact(1);
        command = compact.SerializeAsString();
        append_sender(admin, command);
        teams.apply(command);
        moment = teams.machine.applied_index();
        teams.apply({});
    }
    teams.reload();
    // Without a page, the disk answers. It has the events as they were applied.
    CHECK(list_at(teams.machine, {}, moment).value_or(Page()).items.empty());
    std::vector<Event> events;
    teams.machine.apply(teams.machine.applied_index() + 1, teams.now_ns, {}, events);
    CHECK(events.at(0).overdue_index == overdue);
}

TEST_CASE("forget: it needs an administrator, version 13 and an earlier entry") {
    Teams teams({}, history_version - 1);
    const Index index = write_past(teams);
    CHECK(forget(teams, index) == Status::invalid);
    teams.limit({});
    CHECK(forget(teams, index, light) == Status::forbidden);
    CHECK(forget(teams, index, 0) == Status::unauthorized);
    CHECK(forget(teams, teams.machine.applied_index() + 1) == Status::invalid);
    CHECK(teams.machine.forgotten_index() == 0);
    CHECK(teams.versions("changed") == 3);
}

TEST_CASE("forget: a snapshot in progress keeps the state of its beginning") {
    bool has_more = true;
    for (int parts = 0; has_more; ++parts) {
        CAPTURE(parts);
        Teams teams;
        const Index index = write_past(teams);
        const std::uint64_t digest = teams.machine.digest();
        std::string snapshot;
        teams.machine.begin_snapshot();
        for (int part = 0; part < parts && has_more; ++part) {
            has_more = teams.machine.read_snapshot(16, snapshot);
        }
        REQUIRE(forget(teams, index) == Status::ok);
        CHECK_FALSE((has_more && teams.machine.read_snapshot(SIZE_MAX, snapshot)));
        const StateMachine loaded = loaded_from(snapshot);
        CHECK(loaded.digest() == digest);
        CHECK(loaded.forgotten_index() == 0);
    }
}

}  // namespace cairn::fsm::test
