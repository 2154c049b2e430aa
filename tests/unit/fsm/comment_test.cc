// Comments in events, versions, quotas and snapshots.
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/snapshot/snapshot_downgrade.h"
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

// It reads the body in pieces, as a download does.
std::string downgraded(const std::string& snapshot, bool keeps_comments, std::size_t piece_bytes) {
    SnapshotDowngrade downgrade(default_backup_version, keeps_comments);
    while (downgrade.feed(snapshot.substr(downgrade.offset(), SnapshotDowngrade::piece_bytes))) {
    }
    REQUIRE(!downgrade.error().has_value());
    const SnapshotDowngrade::Result& parts = downgrade.result();
    std::string bytes = parts.head;
    for (std::uint64_t offset = 0; offset < parts.body_bytes; offset += piece_bytes) {
        const std::uint64_t first = parts.original_offset(offset);
        const std::uint64_t end =
            parts.original_offset(std::min(offset + piece_bytes, parts.body_bytes));
        std::string piece = snapshot.substr(first, end - first);
        parts.cut_comments(offset, piece);
        bytes += piece;
    }
    return bytes + parts.tail;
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

TEST_CASE("comments: a backup for an older client is that of a store without them") {
    Teams teams;
    Teams plain;
    for (int number = 0; number < 20; ++number) {
        const std::string name = std::to_string(number % 6);
        const Operations operations =
            number % 5 == 4 ? Operations().remove(name) : Operations().put(name, 3);
        run(teams, operations, std::string(static_cast<std::size_t>(number % 4 * 9), 'c'));
        run(plain, operations, "");
    }
    const std::string snapshot = snapshot_of(teams.machine);
    const std::string expected = downgraded(snapshot_of(plain.machine), true, 1 << 20);
    CHECK(loaded_from(expected).version() == default_backup_version);
    for (const std::size_t piece_bytes : {1U, 7U, 64U, 1U << 20}) {
        CHECK(downgraded(snapshot, false, piece_bytes) == expected);
    }
    const StateMachine kept = loaded_from(downgraded(snapshot, true, 64));
    CHECK(kept.version() == comments_version);
    CHECK(comments_of(kept, "1") == comments_of(teams.machine, "1"));
}

}  // namespace
}  // namespace cairn::fsm::test::comments
