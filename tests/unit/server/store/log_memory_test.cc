// The log in memory stays within its limit, and members still catch up.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "server/store/write/admission.h"
#include "tests/support/etcd_requests.h"
#include "tests/unit/server/support/replica_group.h"
#include "tests/unit/server/support/snapshot_rig.h"

namespace {

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;

constexpr std::size_t bytes_max = 100'000;
constexpr std::size_t value_bytes = 2'000;

NodeOptions small_log() {
    NodeOptions options;
    options.snapshots.log_memory_bytes_max = bytes_max;
    options.snapshots.log_bytes_max = bytes_max;
    options.writes.large_bytes_min = value_bytes;
    options.writes.large_bytes_max = value_bytes;
    return options;
}

// A heavy writer at the leader. Only the members in `slow` can't write snapshots.
struct Loaded : Group {
    Loaded() : Group(3, false, small_log()) {}
    void step(bool writes = true) {
        if (writes && leader()->replica.writes().queued() == 0) {
            leader()->submit(Write{.command = set_command("a", std::string(value_bytes, 'x'))});
        }
        clock.pass(10 * ms);
        for (const auto& one : members) {
            one->host.tick();
            if (std::ranges::count(slow, one.get()) == 0) {
                one->runner.run_all();
            }
        }
        settle(4);
        for (const auto& one : members) {
            REQUIRE(log_memory_bytes(one->core().log()) <= bytes_max + 2 * value_bytes);
        }
    }
    void run(int steps) {
        for (int i = 0; i < steps; ++i) {
            step();
        }
    }
    bool is_current(const Member& one) {
        return one.core().commit_index() + 2 >= leader()->core().commit_index();
    }

    std::vector<const Member*> slow;
};

Admission admission_of(Member& member) {
    return {member.core(), member.transport, member.replica.state(), {}, bytes_max};
}

TEST_CASE("log memory: in a full node, only the stores with long logs ignore entries") {
    Loaded group;
    group.run(5);
    Admission admission = admission_of(group.follower());
    admission.start_turn(0, {.used = {.log_bytes = bytes_max / 2}}, {});
    CHECK_FALSE(admission.is_log_full());
    admission.start_turn(0, {.used = {.log_bytes = bytes_max}}, {});
    CHECK(admission.is_log_full());
    admission.start_turn(0, {.used = {.log_bytes = bytes_max}, .largest_log_bytes = bytes_max / 2},
                         {});
    CHECK_FALSE(admission.is_log_full());
}

TEST_CASE("log memory: a slow snapshot on one follower slows nobody") {
    Loaded group;
    group.slow = {&group.follower()};
    group.run(200);
    CHECK(group.leader()->core().commit_index() > 150);
    group.slow.clear();
    group.run(200);
    CHECK(group.is_current(group.follower()));
}

TEST_CASE("log memory: a slow snapshot in the quorum slows the heavy writer, not a light one") {
    Loaded group;
    SUBCASE("the leader") {
        group.slow = {group.leader()};
    }
    SUBCASE("both followers") {
        for (const auto& one : group.members) {
            group.slow.push_back(one.get());
        }
        std::erase(group.slow, group.leader());
    }
    group.run(200);
    CHECK(group.leader()->core().commit_index() < 50);
    CHECK(group.write(group.follower(), set_command("lock", "x")) == Failure::none);
    CHECK(group.is_current(group.follower()));
    group.slow.clear();
    group.run(100);
    CHECK(group.leader()->core().commit_index() > 100);
}

TEST_CASE("log memory: the last fifth is for the users who didn't fill the rest") {
    Loaded group;
    Admission admission = admission_of(*group.leader());
    std::string command = set_command("a", std::string(value_bytes, 'x'));
    std::size_t used_bytes = 0;
    std::int64_t now_ns = 0;
    const auto writes_in_next_period = [&](fsm::TokenId owner) {
        admission.start_turn(now_ns += Admission::period_ns, {.used = {.log_bytes = used_bytes}},
                             {});
        const Admission::Cost cost = admission.cost_of(owner, command);
        int count = 0;
        for (; admission.admits(cost, command); ++count) {
            const Admission::Ticket ticket = admission.take(cost, command, 1);
            used_bytes += command.size() + entry_memory_bytes;
        }
        return count;
    };
    // Under a lasting load, one snapshot follows the other and some member's log is always tight.
    for (int snapshot = 0; snapshot < 10; ++snapshot) {
        CAPTURE(snapshot);
        used_bytes = bytes_max / 2;
        while (writes_in_next_period(1) > 0) {
        }
        CHECK(used_bytes < bytes_max * 85 / 100);
        CHECK(writes_in_next_period(2) >= 3);
        CHECK(writes_in_next_period(2) == 0);
        CHECK(writes_in_next_period(3) >= 1);
    }
}

TEST_CASE("log memory: a member that loads a snapshot takes entries, and shows nobody its state") {
    Loaded group;
    REQUIRE(group.write(*group.leader(), set_command("same", "v")) == Failure::none);
    group.run(5);
    Member& away = group.follower();
    const StoreState& state = away.replica.state();
    const ReadOptions local{Consistency::local};
    const Get poll{"same", local, false, state.data()->get("same")->index, 100};
    const fsm::SharedTokens tokens = away.view.tokens.get();
    away.cut_off = true;
    group.run(700);
    away.cut_off = false;
    AskedPointer<Get> last_poll;
    for (int i = 0; i < 500 && !state.is_discarded(); ++i) {
        last_poll = away.submit(poll);
        group.slow = {&away};
        away.runner.run_all();
        group.step(false);  // without a log on disk, the next snapshot would outdate this one
    }
    REQUIRE(state.is_discarded());
    const fsm::Index last_applied = state.summary().applied_index();
    const auto get = away.submit(Get{.name = "same", .read = local});
    group.run(20);
    CHECK(state.summary().applied_index() == last_applied);
    CHECK(group.is_current(away));
    CHECK_FALSE(Group::is_done(away, get));
    CHECK(Group::is_done(away, last_poll));
    CHECK(last_poll->answer.unchanged);
    CHECK(away.view.tokens.get() == tokens);
    const ClusterStatus status = group.status(away);
    CHECK_FALSE(status.ready);
    CHECK(status.data.usage.values == 2);

    group.leader()->submit(TransferLeadership{.member = away.core().id()});
    group.run(100);
    CHECK_FALSE(away.replica.leads());

    group.slow.clear();
    group.run(30);
    REQUIRE(Group::is_done(away, get));
    CHECK(get->answer.value.has_value());
    CHECK(state.summary().applied_index() + 2 >= away.core().commit_index());
}

TEST_CASE("log memory: the values that a snapshot keeps beyond the limit for the data count") {
    constexpr int batches = 20;
    NodeOptions options = small_log();
    options.limits = {.data_bytes_max = batches * 100 * 210};
    options.snapshots.slice_bytes = options.snapshots.unwritten_bytes_max = 4096;
    options.applied_per_turn_max = 1;
    Group group(3, false, options);
    const auto puts = [](int batch) {
        return fsm::test::etcd_command(fsm::test::many_puts("k/", 100 * batch, 100));
    };
    for (int batch = 0; batch < batches; ++batch) {
        REQUIRE(group.write(*group.leader(), puts(batch)) == Failure::none);
    }
    const auto run_jobs = [&group] {
        for (const auto& one : group.members) {
            one->runner.run_all();
        }
    };
    for (int i = 0; i < 300; ++i) {
        run_jobs();
        group.settle(2);
    }
    REQUIRE(group.write(*group.leader(), puts(0)) == Failure::none);
    Member* slow = group.leader();
    SUBCASE("the leader") {}
    SUBCASE("a follower that catches up") {
        slow = &group.follower();
        slow->cut_off = true;
    }
    const StoreState& state = slow->replica.state();
    slow->submit(TakeSnapshot{});
    group.settle();
    REQUIRE(state.data()->snapshot_in_progress());
    for (int batch = 0; batch < batches; ++batch) {
        group.leader()->submit(Write{.command = puts(batch)}, 60'000);
        group.pass(10 * ms);
    }
    slow->cut_off = false;
    group.pass(500 * ms);
    CHECK(state.excess_bytes() > 0);
    CHECK(state.excess_bytes() < bytes_max);

    CHECK(group.pass_until(
        [&] {
            run_jobs();
            const auto last = state.data()->get("k/01999");
            return last && last->overwrites == 1;
        },
        100'000 * ms));
}

// Entries of node 2, the leader, for a single replica.
struct Follower {
    void append(raft::Index commit_index) {
        const raft::Log& log = member.core().log();
        raft::AppendEntries message;
        message.header = {1, 2, 1, 1};
        message.prev_log_index = log.last_index();
        message.prev_log_term = log.last_term();
        message.leader_commit = commit_index;
        const std::string command = set_command("a", std::string(value_bytes, 'x'));
        message.entries = {{log.last_index() + 1, 1, 0, raft::EntryKind::command,
                            raft::Payload::copy_of(command)}};
        member.host.on_message(std::move(message));
        member.write_down();
        member.host.turn();
    }
    FakeClock clock;
    Member member{1, founders(3), {}, clock, small_log()};
};

TEST_CASE("log memory: a follower with a full log ignores entries until it has a snapshot") {
    Follower follower;
    const raft::Log& log = follower.member.core().log();
    for (int i = 0; i < 100; ++i) {
        follower.append(log.last_index());
    }
    CHECK(log_memory_bytes(log) >= bytes_max);
    CHECK(log_memory_bytes(log) < bytes_max + 2 * value_bytes);
    const raft::Index last = log.last_index();
    for (int i = 0; i < 10; ++i) {
        follower.member.runner.run_all();
        follower.member.host.turn();
    }
    follower.append(last);
    CHECK(log.last_index() == last + 1);
}

TEST_CASE("log memory: a follower takes the entries that it needs to learn what is committed") {
    Follower follower;
    for (int i = 0; i < 100; ++i) {
        follower.append(0);
    }
    CHECK(follower.member.core().log().last_index() == 100);
    follower.append(1);
    CHECK(follower.member.runner.jobs.empty());  // a snapshot would free almost nothing
}

TEST_CASE("log memory: a snapshot is due by the memory of tiny entries, too") {
    SnapshotLimits limits;
    limits.log_memory_bytes_max = bytes_max;
    snapshots::Rig rig({1}, limits);
    rig.node.lead();
    for (int i = 0; i < 20; ++i) {
        rig.write(100);
        rig.settle();
        CHECK(log_memory_bytes(rig.node.node.core().log()) <= bytes_max / 2);
    }
}

TEST_CASE("log memory: a checkpoint frees it, unless something calls for a snapshot") {
    snapshots::Rig rig({1}, {.entries_between = 1500, .log_memory_bytes_max = bytes_max});
    const auto fill_log = [&rig] {
        for (int start = 0; start < 1000; start += 250) {
            rig.write(250, start);
        }
        rig.settle();
        CHECK(log_memory_bytes(rig.node.node.core().log()) <= bytes_max / 8);
    };
    rig.node.lead();
    fill_log();
    REQUIRE(rig.service.statistics().taken == 1);  // a checkpoint needs a snapshot before it
    // The history must be synced first.
    int checks_until_synced = 0;
    rig.service.preparation = {.begin = [&] { checks_until_synced = 2; },
                               .is_running =
                                   [&] {
                                       checks_until_synced = std::max(checks_until_synced - 1, 0);
                                       return checks_until_synced > 0;
                                   }};
    fill_log();
    CHECK(checks_until_synced == 0);
    REQUIRE(rig.service.statistics().taken == 1);
    CHECK(rig.node.storage.released == rig.service.last_index() + 1);
    SUBCASE("a short disk") {
        rig.is_disk_short = true;
    }
    SUBCASE("the number of entries") {
        rig.write(250);
        rig.write(250);
    }
    SUBCASE("a log as large as the data") {
        rig.service.on_applied(rig.state.sizes().usage.bytes);
    }
    SUBCASE("an entry that a member needs and that can't be read") {
        rig.node.node.compact(0, rig.service.last_index() + 5);
    }
    SUBCASE("entries that must be erased") {
        rig.service.release_log_until(rig.service.last_index() + 5);
    }
    rig.settle();
    CHECK(rig.service.statistics().taken == 2);
    CHECK(rig.node.storage.released == rig.node.node.core().log().first_index());
}

TEST_CASE("log memory: a snapshot does more in each turn when turns are rare, up to a limit") {
    const auto turns_needed = [](std::int64_t between_turns_ns) {
        snapshots::Rig rig({1, 2, 3}, {.slice_bytes = 64});
        rig.node.lead();
        rig.write(400);
        rig.ask();
        int turns = 0;
        for (; rig.taken.count == 0 && turns < 1000; ++turns) {
            rig.now += between_turns_ns;
            rig.turn();
            rig.runner.run_all();
        }
        REQUIRE(rig.taken.index == rig.state.summary().applied_index());
        return turns;
    };
    CHECK(4 * turns_needed(50 * ms) < turns_needed(1 * ms));
    CHECK(turns_needed(5000 * ms) == turns_needed(50 * ms));
}

TEST_CASE("log memory: a log from a larger machine is freed as it is applied, but stays on disk") {
    raft::CoreStart start{.configuration = founders(1), .hard_state = {1, 1}, .commit_index = 500};
    for (raft::Index index = 1; index <= 500; ++index) {
        const std::string command =
            set_command("a" + std::to_string(index), std::string(value_bytes, 'x'));
        start.entries.push_back(
            {index, 1, 0, raft::EntryKind::command, raft::Payload::copy_of(command)});
    }
    FakeClock clock;
    FakeStorage storage;
    FakeTransport transport;
    raft::test::MemoryFileSystem files;  // outlives the jobs that the runner still holds
    HeldRunner runner;
    NodeView view;
    NodeOptions options = small_log();
    options.cluster_id = group_cluster_id;
    options.applied_per_turn_max = 20;
    const auto store = open_default_snapshots(files);
    NodeHost host(core_options(), data_of(std::move(start), store), options,
                  {storage, transport, runner, view, clock, [] {}});
    const Replica& replica = default_store_of(host);
    const raft::Log& log = replica.node().core().log();
    for (int turn = 0; turn < 100 && replica.sizes().usage.values < 500; ++turn) {
        host.turn();
        CHECK(log_memory_bytes(log, 0, replica.summary().applied_index()) <= bytes_max / 4);
    }
    REQUIRE(replica.sizes().usage.values == 500);
    CHECK(storage.released == 0);
    for (int turn = 0; turn < 100; ++turn) {
        runner.run_all();
        host.turn();
    }
    CHECK(replica.snapshots().statistics().taken == 1);
    CHECK(replica.snapshots().last_index() == 500);
    CHECK(storage.released == log.first_index());
}

}  // namespace
