#include "server/store/snapshot/snapshot_service.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "raft/core/configuration_change.h"
#include "tests/unit/server/support/snapshot_rig.h"

namespace {

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;
using namespace cairn::server::test::snapshots;
using snapshots::Rig;

TEST_CASE("snapshots: one is taken when enough was applied; the log keeps what it should") {
    SnapshotLimits limits = small_limits();
    limits.entries_between = 50;
    limits.entries_kept = 10;
    Rig rig({1}, limits);
    rig.node.lead();
    rig.write(48);  // and the no-op
    rig.settle();
    CHECK(raft::test::latest_index(*rig.store) == 0);
    rig.write(1, 48);
    rig.settle();
    CHECK(raft::test::latest_index(*rig.store) == 50);
    CHECK(rig.service.last_index() == 50);
    CHECK(rig.service.statistics().taken == 1);
    CHECK(rig.node.node.core().log().base().index == 40);
    CHECK(rig.node.storage.released == 41);
    const auto loaded = load_state_machine(*rig.store);
    REQUIRE_MESSAGE(loaded.has_value(), loaded.error().text);
    CHECK(loaded->digest() == rig.state.data()->digest());

    // A node that stopped before it released the log does so at its next start.
    rig.node.storage.released = 0;
    SnapshotService(rig.node.node, rig.node.storage, rig.state, rig.dependencies, limits, 77, {})
        .turn(0);
    CHECK(rig.node.storage.released == 41);
}

TEST_CASE("snapshots: the entries kept before one are also limited by their size") {
    const std::size_t entry_bytes = set_command("name10", "value").size();
    for (const std::size_t bytes : {7 * entry_bytes - 1, 7 * entry_bytes}) {
        SnapshotLimits limits = small_limits();
        limits.entries_kept = 1000;
        limits.kept_bytes_max = bytes;
        Rig rig({1}, limits);
        rig.node.lead();
        for (const raft::Index last : {41, 81}) {
            rig.write(40, 10);
            rig.ask();
            rig.settle();
            CHECK(rig.node.node.core().log().base().index == last - bytes / entry_bytes);
        }
    }
}

TEST_CASE("snapshots: a long log is trimmed in several turns") {
    SnapshotLimits limits = small_limits();
    limits.trimmed_per_turn_max = 30;
    Rig rig({1}, limits);
    rig.node.lead();
    rig.write(99);
    rig.ask();
    std::vector<raft::Index> bases{0};
    for (int i = 0; i < 1000 && bases.back() != 100; ++i) {
        rig.turn();
        rig.runner.run_all();
        const raft::Index base = rig.node.node.core().log().base().index;
        if (base != bases.back()) {
            bases.push_back(base);
            CHECK((rig.node.storage.released == 101) == (base == 100));
        }
    }
    CHECK(bases == std::vector<raft::Index>{0, 30, 60, 90, 100});
}

TEST_CASE("snapshots: members take theirs after logs of different lengths") {
    SnapshotLimits limits = small_limits();
    limits.entries_between = 60;
    Rig first({1, 2, 3}, limits);
    first.node.lead();
    first.write(45);
    first.settle();
    CHECK(first.service.statistics().taken == 0);
    raft::CoreOptions core = core_options();
    core.id = 3;
    Rig last({1, 2, 3}, limits, core);
    last.node.lead();
    last.write(45);
    last.settle();
    CHECK(last.service.statistics().taken == 1);
}

TEST_CASE("snapshots: what is applied while one is taken isn't in it; askers share it") {
    Rig rig({1}, small_limits());
    rig.node.lead();
    rig.write(20);
    const std::uint64_t digest = rig.state.data()->digest();
    rig.ask();
    rig.ask();
    rig.turn();
    REQUIRE(rig.state.data()->snapshot_in_progress());
    rig.write(20, 10);
    rig.settle();
    CHECK(rig.taken.count == 2);
    CHECK(rig.taken.index == 21);
    CHECK_FALSE(rig.state.data()->snapshot_in_progress());
    CHECK(load_state_machine(*rig.store).value().digest() == digest);
}

TEST_CASE("snapshots: one holds the members at its index, not those of an entry behind it") {
    Rig rig({1, 2, 3}, small_limits());
    rig.node.lead();
    rig.write(3);
    const raft::Configuration before = rig.node.node.core().configuration();
    const raft::PlannedChange planned = raft::plan_addition(before, {4, "n4:1", 0, false});
    REQUIRE(planned.error == raft::ChangeError::none);
    REQUIRE(rig.node.node.change_configuration(planned.next, rig.now).error ==
            raft::ChangeError::none);
    rig.ask();
    rig.settle();
    REQUIRE(rig.taken.index == rig.state.summary().applied_index());
    CHECK(rig.node.node.core().configuration() != before);
    CHECK(rig.store->latest()->meta.configuration == before);
}

TEST_CASE("snapshots: nothing newer to take is answered at once; askers are bounded") {
    SnapshotLimits limits = small_limits();
    limits.askers_max = 2;
    Rig rig({1}, limits);
    rig.node.lead();
    rig.write(3);
    for (int i = 0; i < 3; ++i) {
        rig.ask();
    }
    CHECK(rig.taken.count == 1);
    CHECK_FALSE(rig.taken.error.empty());
    rig.settle();
    CHECK(rig.taken.count == 3);
    CHECK(rig.taken.error.empty());
    rig.ask();
    CHECK(rig.taken.count == 4);
    CHECK(rig.taken.index == 4);
    CHECK(rig.service.statistics().taken == 1);
}

TEST_CASE("snapshots: a full disk is said, leaves the log alone, and is tried again later") {
    SnapshotLimits limits = small_limits();
    limits.entries_between = 20;
    Rig rig({1}, limits);
    rig.node.lead();
    rig.files.set_capacity_bytes(300);
    rig.write(20);
    rig.ask();
    rig.settle();
    CHECK(rig.taken.count == 1);
    CHECK(rig.taken.index == 0);
    CHECK_FALSE(rig.taken.error.empty());
    CHECK_FALSE(rig.state.data()->snapshot_in_progress());
    CHECK(rig.node.node.core().log().base().index == 0);
    rig.files.set_capacity_bytes(1U << 20);
    rig.pass(limits.retry_ns - 1);
    CHECK(rig.service.statistics().taken == 0);
    rig.pass(1);
    CHECK(rig.service.statistics().taken == 1);
    CHECK(raft::test::latest_index(*rig.store) == 21);
}

TEST_CASE("snapshots: one that wouldn't fit waits a while for space") {
    const SnapshotLimits limits = small_limits();
    Rig rig({1}, limits);
    rig.node.lead();
    rig.write(20);
    rig.free_disk_bytes = 10;
    rig.service.take_including(rig.state.summary().applied_index());
    rig.settle();
    rig.pass(limits.space_wait_ns - 1);
    CHECK(rig.service.statistics().taken == 0);
    CHECK(rig.service.next_turn_ns() != next_turn::never);
    SUBCASE("until there is space") {
        rig.free_disk_bytes = UINT64_MAX;
    }
    SUBCASE("until somebody asks for it") {
        rig.ask();
    }
    SUBCASE("but not for ever") {
        ++rig.now;
    }
    rig.settle();
    CHECK(rig.service.statistics().taken == 1);
}

TEST_CASE("snapshots: a queue that is full only delays one") {
    Rig rig({1}, small_limits());
    rig.node.lead();
    rig.write(20);
    for (std::size_t jobs_max = 0; jobs_max < 4; ++jobs_max) {
        CAPTURE(jobs_max);
        rig.runner.jobs_max = jobs_max;
        rig.ask();
        for (int i = 0; i < 6; ++i) {
            rig.turn();  // the disk does nothing meanwhile
        }
        rig.runner.jobs_max = 1024;
        rig.settle();
        CHECK(rig.taken.count == static_cast<int>(jobs_max) + 1);
        CHECK(rig.taken.error.empty());
        rig.write(1, 100 + static_cast<int>(jobs_max));
        rig.now += rig.limits.retry_ns;
    }
    rig.ask();
    rig.settle();
    CHECK(rig.taken.index == rig.state.summary().applied_index());
}

TEST_CASE("snapshots: sent in a window; what gets lost comes again, also after the last byte") {
    Rig rig({1, 2, 3}, small_limits());
    rig.lead_far_ahead();
    const auto first = rig.sent_chunks();
    REQUIRE(first.size() == 2);  // the window
    CHECK(first[0].offset == 0);
    CHECK(first[1].offset == 64);
    CHECK(first[0].last_included.index == 31);
    rig.acknowledge(first[0], 64);
    const auto second = rig.sent_chunks();
    REQUIRE(second.size() == 1);
    CHECK(second[0].offset == 128);

    // A silence may be a slow link. The rest comes again only if the member lacked the next byte.
    rig.pass(rig.limits.resend_ns + 1);
    const auto probe = rig.sent_chunks();
    REQUIRE(probe.size() == 1);
    CHECK(probe[0].offset == 64);
    CHECK(probe[0].data.view() == first[1].data.view().substr(0, 1));
    rig.acknowledge(first[0], 65);
    const auto again = rig.sent_chunks();
    REQUIRE(again.size() == 2);
    CHECK(again[0].offset == 65);

    // Everything has arrived but the installation isn't heard of: the last byte asks for it.
    const std::uint64_t bytes = first[0].content_bytes;
    rig.acknowledge(first[0], bytes);
    rig.sent_chunks();
    rig.pass(rig.limits.resend_ns + 1);
    const auto last = rig.sent_chunks();
    REQUIRE(last.size() == 1);
    CHECK(last[0].offset == bytes - 1);
}

TEST_CASE("snapshots: a transfer waits for the snapshot thread only once for many chunks") {
    SnapshotLimits limits = small_limits();
    limits.unwritten_bytes_max = 5 * limits.chunk_bytes;
    Rig rig({1, 2, 3}, limits);
    rig.lead_far_ahead();
    const raft::InstallSnapshot first = rig.sent_chunks().at(0);
    rig.runner.jobs_max = 0;
    rig.acknowledge(first, 128);
    CHECK(rig.sent_chunks().size() == 2);
    rig.acknowledge(first, 256);
    CHECK(rig.sent_chunks().size() == 1);
    rig.runner.jobs_max = 1024;
    rig.acknowledge(first, 320);
    CHECK(rig.sent_chunks().at(0).offset == 320);

    // A member that starts over needs what is no longer in memory.
    rig.acknowledge(first, 0);
    rig.pass(limits.resend_ns + 1);
    CHECK(rig.sent_chunks().at(0).data.view() == first.data.view());
}

TEST_CASE("snapshots: a member that begins anew for ever doesn't count as getting on") {
    Rig rig({1, 2, 3}, small_limits());
    rig.lead_far_ahead();
    const auto first = rig.sent_chunks();
    REQUIRE_FALSE(first.empty());
    rig.write(5, 50);  // the next snapshot may not trim beyond the first while it gets on
    bool ended = false;
    for (int i = 0; i < 40 && !ended; ++i) {
        rig.acknowledge(first[0], 64);
        rig.acknowledge(first[0], 0);
        rig.pass(1'000 * ms + 1);
        for (const raft::Progress& progress : rig.node.node.core().progress()) {
            ended =
                ended || (progress.id == 3 && progress.state != raft::Progress::State::snapshot);
        }
    }
    CHECK(ended);
}

TEST_CASE("snapshots: only the disk keeps the log for a member that gets one") {
    Rig rig({1, 2, 3}, small_limits());
    rig.lead_far_ahead();
    rig.acknowledge(rig.sent_chunks().at(0), 64);
    rig.write(5, 50);
    rig.ask();
    rig.settle();
    CHECK(rig.node.node.core().log().base().index == 36);
    CHECK(rig.node.storage.released == 32);
    SUBCASE("until it is silent") {
        rig.pass(rig.limits.keep_log_ns);
    }
    SUBCASE("until the disk is full") {
        rig.node.storage.full = true;
        rig.pass(rig.limits.resend_ns);
    }
    SUBCASE("until the node needs the space, or has to erase the entries") {
        rig.service.release_log_until(36);
        rig.settle();
        rig.node.storage.released = 0;
        rig.service.release_log_until(36);
        rig.settle();
        CHECK(rig.node.storage.released == 0);  // the disk has this job already
        rig.pass(10'000'000'000);
        rig.service.release_log_until(36);
        rig.settle();
    }
    CHECK(rig.node.storage.released == 37);
}

TEST_CASE("snapshots: the disk keeps the log for a member that is heard and lacks some of it") {
    Rig rig({1, 2, 3}, small_limits());
    rig.node.lead();
    rig.write(10);
    raft::AppendEntriesReply reply;
    reply.header = rig.node.from(3, rig.node.node.core().term());
    reply.match_index = 4;
    rig.node.step(reply);
    rig.ask();
    rig.settle();
    CHECK(rig.node.node.core().log().base().index == 11);
    CHECK(rig.node.storage.released == 4);
    reply.match_index = 8;
    rig.node.step(reply);
    rig.pass(rig.limits.resend_ns);
    CHECK(rig.node.storage.released == 8);
}

TEST_CASE("snapshots: a member that was down gets one that the log continues") {
    Rig rig({1, 2, 3}, small_limits());
    rig.lead_far_ahead();
    rig.pass(rig.limits.keep_log_ns);
    rig.write(5, 50);
    rig.ask();
    rig.settle();
    REQUIRE(rig.node.node.core().log().base().index == 36);
    rig.pass(rig.limits.resend_ns + 1);
    rig.beat();
    const std::vector<raft::InstallSnapshot> chunks = rig.sent_chunks();
    REQUIRE_FALSE(chunks.empty());
    CHECK(chunks.back().last_included.index == 36);
}

TEST_CASE("snapshots: wanted anew, the old one is not sent any more") {
    SnapshotLimits limits = small_limits();
    limits.unwritten_bytes_max = limits.chunk_bytes;  // each chunk needs a read
    Rig rig({1, 2, 3}, limits);
    rig.lead_far_ahead();
    const auto first = rig.sent_chunks();
    REQUIRE(first.size() == 2);
    rig.write(5, 50);
    rig.ask();
    rig.settle();
    rig.sent_chunks();
    REQUIRE(rig.taken.index == 36);
    rig.service.on_reply({rig.node.from(3, rig.node.node.core().term()), 31, 64});  // reads on
    rig.service.on_wanted(3);
    rig.settle();
    const auto chunks = rig.sent_chunks();
    REQUIRE_FALSE(chunks.empty());
    for (const auto& chunk : chunks) {
        CHECK(chunk.last_included.index == 36);
    }
}

TEST_CASE("snapshots: received in any order and twice, installed once, with the same state") {
    Rig leader({1, 2, 3}, small_limits());
    leader.lead_far_ahead();
    Rig member({1, 2, 3}, small_limits());
    const raft::Term term = leader.node.node.core().term();
    member.node.follow(term);
    std::vector<raft::InstallSnapshot> chunks = leader.sent_chunks();
    int rounds = 0;
    for (; member.installs == 0 && rounds < 200; ++rounds) {
        std::uint64_t next_offset = 0;
        std::optional<raft::InstallSnapshot> some;
        for (auto chunk = chunks.rbegin(); chunk != chunks.rend(); ++chunk) {  // backwards
            for (int twice = 0; twice < 2; ++twice) {
                raft::InstallSnapshot copy = *chunk;
                copy.header = member.node.from(2, term);
                some = copy;
                member.node.step(std::move(copy));
                member.settle();
            }
        }
        for (const auto& reply : member.sent_replies()) {
            next_offset = std::max(next_offset, reply.next_offset);
        }
        if (some && next_offset > 0) {
            leader.acknowledge(*some, next_offset);
        }
        chunks = leader.sent_chunks();
        if (chunks.empty()) {
            leader.pass(leader.limits.resend_ns + 1);
            chunks = leader.sent_chunks();
        }
    }
    CHECK(rounds > 1);
    REQUIRE(member.installs == 1);
    CHECK(member.state.data()->digest() == leader.state.data()->digest());
    CHECK(member.node.node.core().commit_index() == 31);
    CHECK(member.node.storage.reset == 32);
    CHECK(member.node.storage.released == 32);  // for an append that waits for room
    CHECK(raft::test::latest_index(*member.store) == 31);
    CHECK(member.service.last_index() == 31);
}

// The chunks of one snapshot whose content is `bytes`, from node 2 as leader of term 1.
raft::InstallSnapshot chunk_of(const std::string& bytes, raft::Index index) {
    raft::InstallSnapshot chunk;
    chunk.header = {5, 2, 1, 1};
    chunk.last_included = {index, 1, 1};
    chunk.configuration = raft::configuration_of({1, 2, 3});
    chunk.content_bytes = bytes.size();
    chunk.content_crc = raft::crc32c(bytes);
    chunk.data = raft::Payload::copy_of(bytes);
    return chunk;
}

std::string state_bytes(raft::Index applied_index) {
    fsm::StateMachine state;
    std::vector<fsm::Event> events;
    state.apply(applied_index, 1, set_command("n", "v"), events);
    state.begin_snapshot();
    std::string bytes;
    while (state.read_snapshot(1000, bytes)) {
    }
    state.end_snapshot();
    return bytes;
}

TEST_CASE("snapshots: one that isn't what it says is not installed, and asked for from the start") {
    Rig rig({1, 2, 3}, small_limits());
    rig.node.follow(1);
    rig.node.transport.messages.clear();
    raft::InstallSnapshot chunk = chunk_of(state_bytes(9), 9);
    chunk.content_crc ^= 1;
    rig.node.step(chunk);
    rig.settle();
    CHECK(rig.installs == 0);
    CHECK_FALSE(rig.state.is_discarded());
    CHECK(rig.node.node.core().commit_index() == 0);
    const auto replies = rig.sent_replies();
    REQUIRE(replies.size() == 1);
    CHECK(replies[0].next_offset == 0);
    rig.node.step(chunk_of(state_bytes(10), 10));
    rig.settle();
    CHECK(rig.installs == 1);
    CHECK(rig.state.summary().applied_index() == 10);
}

TEST_CASE("snapshots: one that can't be loaded after the old state was dropped is reported") {
    Rig rig({1, 2, 3}, small_limits());
    rig.node.follow(1);
    SUBCASE("not a state") {
        rig.node.step(chunk_of("nonsense", 9));
    }
    SUBCASE("the state of another index") {
        rig.node.step(chunk_of(state_bytes(8), 9));
    }
    rig.settle();
    CHECK(rig.installs == 0);
    CHECK(rig.state.is_discarded());
    CHECK_FALSE(rig.load_error.empty());
}

TEST_CASE("snapshots: loading waits for room in the queue, and gives way to a newer one") {
    Rig rig({1, 2, 3}, small_limits());
    rig.node.follow(1);
    rig.node.step(chunk_of(state_bytes(9), 9));
    rig.service.on_chunk(std::exchange(rig.node.chunks, {}).at(0));
    rig.runner.run_all();
    rig.turn();
    REQUIRE(rig.state.is_discarded());
    rig.runner.jobs_max = 0;
    rig.turn();
    rig.runner.jobs_max = 1024;
    rig.node.step(chunk_of(state_bytes(12), 12));
    rig.service.on_chunk(std::exchange(rig.node.chunks, {}).at(0));
    rig.turn();
    rig.settle();
    CHECK(rig.installs == 1);
    CHECK(rig.state.summary().applied_index() == 12);
}

TEST_CASE("snapshots: who asked for one is answered by one that came from the leader") {
    Rig rig({1, 2, 3}, small_limits());
    rig.node.follow(1);
    raft::AppendEntries append;
    append.header = rig.node.from(2, 1);
    append.leader_commit = 1;
    append.entries = {{1, 1, 1, raft::EntryKind::no_op, {}}};
    rig.node.step(append);
    REQUIRE(rig.state.summary().applied_index() == 1);
    rig.runner.jobs_max = 1;
    rig.node.step(chunk_of(state_bytes(9), 9));
    rig.service.on_chunk(std::exchange(rig.node.chunks, {}).at(0));
    rig.ask();
    rig.turn();  // can't begin: the queue is full
    CHECK(rig.taken.count == 0);
    rig.runner.jobs_max = 1024;
    rig.settle();
    CHECK(rig.installs == 1);
    CHECK(rig.taken.count == 1);
    CHECK(rig.taken.index == 9);
}

TEST_CASE("snapshots: one from the leader ends the pause after a failure") {
    Rig rig({1, 2, 3}, small_limits());
    rig.node.follow(1);
    const auto commit = [&rig](raft::Index index) {
        raft::AppendEntries append;
        append.header = rig.node.from(2, 1);
        append.prev_log_index = index - 1;
        append.prev_log_term = index > 1 ? 1 : 0;
        append.leader_commit = index;
        append.entries = {{index, 1, 1, raft::EntryKind::no_op, {}}};
        rig.node.step(append);
        rig.service.take_including(index);
        rig.settle();
    };
    rig.files.set_capacity_bytes(1);
    commit(1);
    REQUIRE(rig.service.is_failing());
    rig.files.set_capacity_bytes(1U << 20);
    rig.node.step(chunk_of(state_bytes(9), 9));
    rig.settle();
    REQUIRE(rig.installs == 1);
    commit(10);
    CHECK(rig.service.last_index() == 10);
}

TEST_CASE("snapshots: one that is being taken gives way to a newer one from the leader") {
    SnapshotLimits limits = small_limits();
    limits.slice_bytes = 8;
    Rig rig({1, 2, 3}, limits);
    rig.node.follow(1);
    raft::AppendEntries append;
    append.header = rig.node.from(2, 1);
    append.leader_commit = 1;
    append.entries = {{1, 1, 1, raft::EntryKind::no_op, {}}};
    rig.node.step(append);
    rig.turn();  // so that the next turn writes only one slice
    rig.ask();
    rig.turn();
    REQUIRE(rig.state.data()->snapshot_in_progress());
    rig.node.step(chunk_of(state_bytes(9), 9));
    rig.settle();
    CHECK(rig.installs == 1);
    CHECK(rig.taken.count == 1);
    CHECK(rig.taken.index == 9);
    CHECK_FALSE(rig.state.data()->snapshot_in_progress());
    CHECK(raft::test::latest_index(*rig.store) == 9);
    CHECK(rig.service.last_index() == 9);
}

}  // namespace
