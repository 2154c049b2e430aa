// One group, one history: a node doesn't follow a leader whose disk has forgotten something, and an
// inherited log continues where its first leader chooses.

#include <utility>

#include <doctest/doctest.h>

#include "tests/support/core_cluster.h"

namespace {

using namespace cairn::raft;
using namespace cairn::raft::testing;

Entry stamped(Index index, Term term, std::int64_t stamp_ns) {
    Entry entry = make_entry(index, term);
    entry.stamp_ns = stamp_ns;
    return entry;
}

Core second_of_three(CoreStart start, std::uint64_t founding_id) {
    CoreOptions options = small_options();
    options.id = 2;
    start.configuration.voters = {1, 2, 3};
    start.configuration.founding_id = founding_id;
    start.hard_state = {2, 0};
    return {options, std::move(start)};
}

// It has a snapshot at 10, and knows that entry 11 is committed.
Core survivor() {
    return second_of_three({.base = {10, 1, 100},
                            .entries = {stamped(11, 2, 110), stamped(12, 2, 120)},
                            .commit_index = 11},
                           77);
}

Core heir() {
    CoreStart start{.base = {10, 2, 100}, .is_base_inherited = true};
    start.configuration.inherited_index = 10;
    return second_of_three(std::move(start), 0);
}

AppendEntries append_after(const LogPosition& previous, NodeId leader, Term term,
                           std::uint64_t founding_id) {
    return {.header = {1, leader, 2, term, founding_id},
            .prev_log_index = previous.index,
            .prev_log_term = previous.term,
            .prev_log_stamp_ns = previous.stamp_ns};
}

TEST_CASE("history: a leader of another history is not followed") {
    Core node = survivor();
    AppendEntries append = append_after({12, 2, 120}, 1, 3, 77);
    SUBCASE("another founding") {
        append.header.founding_id = 78;
    }
    SUBCASE("the same index and term at another time") {
        append.prev_log_stamp_ns = 121;
    }
    SUBCASE("another term at a committed index") {
        append = append_after({10, 1, 100}, 1, 3, 77);
        append.entries = {stamped(11, 3, 110)};
    }
    SUBCASE("a later term before the snapshot") {
        append = append_after({5, 3, 50}, 1, 3, 77);
    }
    SUBCASE("an earlier time after a committed entry") {
        append = append_after({20, 3, 105}, 1, 3, 77);
    }
    node.step(append);
    CHECK(node.leader_id() == 0);
    CHECK(node.foreign_leader() == 1);
    CHECK(node.log().last_index() == 12);
    // Nor where the histories agree.
    node.step(append_after({10, 1, 100}, 1, 3, append.header.founding_id));
    CHECK(node.leader_id() == 0);
    node.step(append_after({12, 2, 120}, 3, 4, 77));
    CHECK(node.leader_id() == 3);
    CHECK(node.foreign_leader() == 0);
}

bool grants_vote(Core node, LogEnd end) {
    node.step(RequestVote{.header = {1, 3, 2, 5, 77},
                          .last_log_index = end.index,
                          .last_log_term = end.term,
                          .leadership_transfer = true});
    return node.hard_state().voted_for == 3;
}

bool campaigns(Core& node) {
    for (int tick = 0; tick < 3 * node.options().election_timeout_ticks; ++tick) {
        node.tick();
    }
    return node.role() != RoleName::follower;
}

TEST_CASE("history: a node that lost its log votes as if it still had it") {
    const auto damaged = [] { return second_of_three({.lost_end = {2, 12}}, 77); };
    CHECK_FALSE(grants_vote(damaged(), {2, 11}));
    CHECK_FALSE(grants_vote(damaged(), {1, 20}));
    CHECK(grants_vote(damaged(), {2, 12}));
    CHECK(grants_vote(damaged(), {3, 5}));
}

TEST_CASE("history: a node that lost its log campaigns only after its repair") {
    Core node = second_of_three({.base = {10, 1, 100}, .lost_end = {2, 12}}, 77);
    AppendEntries append = append_after({10, 1, 100}, 1, 2, 77);
    for (const Entry& entry : {stamped(11, 2, 110), stamped(12, 2, 120)}) {
        CHECK(node.needs_copy());
        CHECK_FALSE(campaigns(node));
        append.entries.push_back(entry);
        node.step(append);
    }
    CHECK_FALSE(node.needs_copy());
    CHECK(campaigns(node));
}

TEST_CASE("history: a leader that went back gets no acknowledgement for what it has lost") {
    Core node = survivor();
    SUBCASE("a heartbeat where the histories agree") {
        AppendEntries heartbeat = append_after({10, 1, 100}, 1, 3, 77);
        heartbeat.leader_commit = 10;
        node.step(heartbeat);
    }
    SUBCASE("a snapshot from there") {
        node.step(InstallSnapshot{.header = {1, 1, 2, 3, 77},
                                  .last_included = {10, 1, 100},
                                  .configuration = node.configuration()});
    }
    Ready ready;
    node.take_ready(true, ready);
    node.persisted(ready.sequence);  // the new term
    node.take_ready(true, ready);
    REQUIRE(ready.messages.size() == 1);
    CHECK(std::get<AppendEntriesReply>(ready.messages[0]).match_index == 10);
}

TEST_CASE("history: a node without the founding id gets no vote and changes no term") {
    Core node = survivor();
    node.step(RequestVote{.header = {1, 1, 2, 9, 0}, .last_log_index = 99, .last_log_term = 8});
    node.step(append_after({0, 0, 0}, 1, 9, 0));
    CHECK(node.hard_state() == HardState{2, 0});
    CHECK(node.leader_id() == 0);
}

TEST_CASE("history: a read index below what was committed before the read is not served") {
    Core node = survivor();
    node.step(append_after({5, 1, 50}, 1, 3, 77));
    const ReadId read_id = node.read_index();
    REQUIRE(read_id != 0);
    node.step(ReadIndexReply{{1, 1, 2, 3, 77}, read_id, false, 6});
    Ready ready;
    node.take_ready(true, ready);
    REQUIRE(ready.reads.size() == 1);
    CHECK_FALSE(ready.reads[0].ok);
    CHECK(node.foreign_leader() == 1);
}

TEST_CASE("history: an inherited base follows each leader until an entry is committed") {
    Core node = heir();
    AppendEntries first = append_after({9000, 2, 100}, 1, 3, 0);
    first.entries = {stamped(9001, 3, 110)};
    first.leader_commit = 9000;
    node.step(first);
    Ready ready;
    node.take_ready(true, ready);
    CHECK(ready.log_start == 9001);
    CHECK(ready.committed.empty());

    AppendEntries second = append_after({5000, 2, 100}, 3, 4, 0);
    second.entries = {stamped(5001, 4, 110)};
    node.step(second);
    node.persisted(ready.sequence);  // of the entry that is gone
    CHECK(node.log().stable_index() == 5000);
    second.leader_commit = 5001;
    node.step(second);
    node.take_ready(true, ready);
    CHECK(ready.log_start == 5001);
    REQUIRE(ready.committed.size() == 1);
    CHECK(ready.committed[0].index == 5001);
    CHECK_FALSE(node.may_leap());

    node.step(append_after({9000, 2, 100}, 1, 5, 0));
    CHECK(node.log().last_index() == 5001);
    CHECK(node.foreign_leader() == 1);
}

}  // namespace
