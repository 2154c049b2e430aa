// Comments in events, versions, quotas and snapshots.
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "tests/unit/fsm/teams.h"

namespace cairn::fsm::test::comments {
namespace {

Status run(Teams& teams, const Operations& operations, const std::string& comment,
           TokenId sender = heavy) {
    std::string command = command_of(operations, sender);
    if (!comment.empty()) {
        append_comment(comment, command);
    }
    return teams.apply(command).status;
}

std::string comments_of(const StateMachine& machine, const std::string& name) {
    std::string text;
    for (const PastValue& version : machine.versions(name)) {
        text += std::string(version.notes.attribution.comment()) + ";";
    }
    return text;
}

std::string snapshot_of(StateMachine& machine) {
    std::string snapshot;
    machine.begin_snapshot();
    CHECK_FALSE(machine.read_snapshot(SIZE_MAX, snapshot));
    machine.end_snapshot();
    return snapshot;
}

TEST_CASE("comments: each version keeps its own, and an expiry has none") {
    Teams teams;
    run(teams, Operations().put("a", 1).put("b", 1), "first");
    run(teams, Operations().put("a", 2), "");
    run(teams, Operations().remove("a"), std::string("with\0NUL", 8));
    run(teams, Operations().touch("b", 1), "soon gone");
    teams.now_ns += 2 * second_ns;
    run(teams, Operations().put("c", 1), "unrelated");
    for (int restarts = 0; restarts < 2; ++restarts, teams.reload()) {
        CHECK(comments_of(teams.machine, "a") == std::string("with\0NUL;;first;", 16));
        CHECK(comments_of(teams.machine, "b") == ";first;");
        CHECK(teams.machine.versions("a").front().notes.attribution.author() == "token 2");
    }
}

TEST_CASE("comments: an invalid one changes nothing, and before their version they are ignored") {
    Teams teams;
    CHECK(run(teams, Operations().put("a", 1), std::string(comment_bytes_max + 1, 'x')) ==
          Status::invalid);
    CHECK(run(teams, Operations().put("a", 1), "\xff") == Status::invalid);
    CHECK(teams.machine.size() == 0);
    Teams older({}, comments_version - 1);
    CHECK(run(older, Operations().put("a", 1), "why") == Status::ok);
    CHECK(comments_of(older.machine, "a") == ";");
}

TEST_CASE("comments: they count toward the limits for the data and for the versions") {
    const std::string comment(100, 'c');
    Teams teams({.data_bytes_max = 2 * (value_overhead_bytes + 2) + 150});
    CHECK(run(teams, Operations().put("a", 1).put("b", 1), comment) == Status::store_full);
    CHECK(run(teams, Operations().put("a", 1), comment) == Status::ok);
    CHECK(teams.bytes() == value_overhead_bytes + 2 + comment.size());

    Teams plain;
    run(plain, Operations().put("a", 1), "");
    CHECK(run(teams, Operations().remove("a"), comment) == Status::ok);
    run(plain, Operations().remove("a"), "");
    const std::uint64_t bytes = plain.machine.sizes().versions_bytes + 2 * comment.size();
    CHECK((teams.bytes() == 0 && teams.machine.sizes().versions_bytes == bytes));
    teams.reload();
    CHECK(teams.machine.sizes().versions_bytes == bytes);

    std::string forget;
    encode_forget(teams.machine.applied_index(), forget);
    append_sender(admin, forget);
    REQUIRE(teams.apply(forget).status == Status::ok);
    CHECK(teams.machine.sizes().versions_bytes == 0);
    CHECK(snapshot_of(teams.machine).find(comment) == std::string::npos);
}

TEST_CASE("comments: they count in the memory of an event") {
    CHECK(Event{.attribution = Attribution("ci", "why")}.memory_bytes() ==
          Event().memory_bytes() + 3);
}

TEST_CASE("comments: the values of a change share one after a restart, too") {
    Teams teams;
    run(teams, Operations().put("a", 1).put("b", 1), "first");
    run(teams, Operations().put("a", 2).put("b", 2), "second");
    const std::uint64_t digest = teams.machine.digest();
    teams.reload();
    CHECK(teams.machine.digest() == digest);
    for (const std::size_t age : {0U, 1U}) {
        CHECK(teams.machine.versions("a").at(age).notes.attribution.comment().data() ==
              teams.machine.versions("b").at(age).notes.attribution.comment().data());
    }
}

}  // namespace
}  // namespace cairn::fsm::test::comments
