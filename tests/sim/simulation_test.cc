// That the simulation is what it claims to be: determined by its seed, and able to fail.
// With --all-seeds, the cases play more seeds than CI has time for.
#define DOCTEST_CONFIG_IMPLEMENT
#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <string>
#include <string_view>

#include <doctest/doctest.h>
#include <spdlog/spdlog.h>

#include "tests/sim/lives.h"
#include "tests/sim/locks.h"
#include "tests/sim/mistakes.h"
#include "tests/sim/pace.h"
#include "tests/sim/world.h"

using namespace cairn::sim;

namespace {

bool plays_all_seeds = false;

std::uint64_t seed_count(std::uint64_t regular, std::uint64_t all) {
    return plays_all_seeds ? all : regular;
}

// Nothing goes wrong but the power, again and again.
void only_power_losses(Swarm& swarm) {
    swarm.every = {};
    swarm.every.crash_ns = 500 * ms;
    swarm.every.storm_ns = 3 * second;
    swarm.power_loss = true;
    swarm.flips_bits = false;
    swarm.membership_every_ns = 0;
    swarm.fault_lasts_ns = 300 * ms;
    swarm.faults_until_ns = 10 * second;
}

// Leaders are cut off for about as long as their leases last, and voters are killed and back before
// what they promised is over; everybody reads by lease.
void lease_trouble(Swarm& swarm) {
    swarm.nodes = 3;
    swarm.lease_reads = true;
    swarm.tick_ms = 5;
    swarm.heartbeat_ticks = 20;
    swarm.election_ticks = 100;
    swarm.snapshot_entries = 100'000;
    swarm.delay_ns = 200 * us;
    swarm.jitter_ns = 200 * us;
    swarm.every = {};
    swarm.every.crash_ns = 800 * ms;
    swarm.every.partition_ns = 500 * ms;
    swarm.fault_lasts_ns = 400 * ms;
    swarm.faults_until_ns = 60 * second;
    swarm.power_loss = false;
    swarm.flips_bits = false;
    swarm.membership_every_ns = 0;
    swarm.transfer_every_ns = 3 * second;
    swarm.take_snapshot_every_ns = 0;
    swarm.ttl_of_10000 = 0;
    // Hardly anything is written, or the log of who was cut off is too old for a vote.
    swarm.uses_history = swarm.forgets = false;
    swarm.store_names = 0;
    swarm.clients = 2;
    swarm.think_ns = 50 * ms;
    for (int* weight :
         {&swarm.weight_create, &swarm.weight_update, &swarm.weight_delete, &swarm.weight_get,
          &swarm.weight_local, &swarm.weight_list, &swarm.weight_transaction, &swarm.weight_etcd}) {
        *weight = 0;
    }
    swarm.weight_set = 1;
    swarm.weight_lease = 40;
}

// Mostly transactions, in a store with room for about half of its names, and nodes that restart.
void little_room(Swarm& swarm) {
    only_power_losses(swarm);
    swarm.every.storm_ns = 0;
    swarm.snapshot_entries = 50;
    swarm.clients = 4;
    swarm.think_ns = 10 * ms;
    swarm.names = 4;
    swarm.value_bytes_max = 64;
    swarm.weight_transaction = 200;
    swarm.weight_list = 5;
    swarm.tokens_every_ns = 500 * ms;
    swarm.data_bytes = 700;
    swarm.grant_bytes = 300;
    swarm.versions_bytes = 3000;
    swarm.outcomes = 10;
    swarm.store_names = 0;
    swarm.uses_history = swarm.forgets = false;
}

// Three nodes with one store and busy clients, and no faults yet. Each test adds its own kind.
void small_and_busy(Swarm& swarm) {
    swarm = Swarm();
    swarm.weight_list = swarm.weight_transaction = swarm.weight_etcd = 0;
    swarm.weight_local = swarm.weight_lease = 0;
    swarm.ttl_of_10000 = 0;
    swarm.fault_lasts_ns = 500 * ms;
    swarm.faults_until_ns = 15 * second;
}

std::string first_violation(const Overrides& overrides, std::uint64_t seeds) {
    for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
        const Report report = run(seed, overrides);
        if (!report.violation.empty()) {
            return report.violation;
        }
    }
    return {};
}

}  // namespace

TEST_CASE("sim: a seed determines the run, event by event") {
    std::set<std::uint64_t> hashes;
    for (std::uint64_t seed = 100; seed < 100 + seed_count(2, 10); ++seed) {
        const Report once = run(seed);
        const Report again = run(seed);
        CHECK(once.hash == again.hash);
        CHECK(once.events == again.events);
        CHECK(once.simulated_ns == again.simulated_ns);
        CHECK(once.counters == again.counters);
        CHECK(once.entries > 0);
        hashes.insert(once.hash);
    }
    CHECK(hashes.size() == seed_count(2, 10));
}

TEST_CASE("sim: an operator's mistake never mixes two histories or reuses an index") {
    for (std::uint64_t seed = 0; seed < seed_count(24, 200); ++seed) {
        CAPTURE(seed);
        CHECK(run_mistake(seed) == "");
    }
}

TEST_CASE("sim: lost, copied and returning disks make no second cluster and lose no write") {
    for (std::uint64_t seed = 0; seed < seed_count(36, 180); ++seed) {
        CAPTURE(seed);
        CHECK(run_lives(seed) == "");
    }
}

TEST_CASE("sim: no combination of wiped disks makes a second cluster") {
    for (WipedDisks disks : {WipedDisks{3, 3}, WipedDisks{1, 3}, WipedDisks{2, 4}}) {
        for (disks.wiped = 1; disks.wiped + 1 < 1U << disks.size; ++disks.wiped) {
            CAPTURE(disks.initial_count);
            CAPTURE(disks.wiped);
            CHECK(run_wiped_disks(disks.wiped, disks) == "");
        }
    }
}

TEST_CASE("sim: another order in the tables of names is the same run, byte for byte") {
    for (std::uint64_t seed = 200; seed < 200 + seed_count(1, 12); ++seed) {
        CAPTURE(seed);
        const Report report = run(seed);
        for (const std::uint64_t secret : {1U, 2U}) {
            Overrides overrides;
            overrides.hash_secret = {secret, ~secret};
            const Report other = run(seed, overrides);
            CHECK(report.hash == other.hash);
            CHECK(report.events == other.events);
            CHECK(report.counters == other.counters);
            CHECK(report.violation == other.violation);
        }
    }
}

TEST_CASE("sim: drawing in one stream doesn't shift another") {
    const Random random(7);
    Random a = random.stream("a");
    a.next();
    Random b = random.stream("b");
    CHECK(b.next() == Random(7).stream("b").next());
    CHECK(random.stream("a", 1).next() != random.stream("a", 2).next());
    CHECK(random.stream("a").next() != random.stream("b").next());
}

TEST_CASE("sim: fixed seeds pass, and use the history and stores in every way" *
          doctest::test_suite("long")) {
    std::map<std::string, std::uint64_t> seen;
    for (std::uint64_t seed = 1; seed <= 50; ++seed) {
        Report report = run(seed);
        CAPTURE(seed);
        CHECK(report.violation == "");
        CHECK(report.operations > 0);
        seen.merge(report.counters);
    }
    for (const std::string what :
         {"changes listed from the disk", "changes listed over several pages", "changes gone",
          "folder reverted", "revert left a value out", "forgotten past refused",
          "read at the forgotten moment", "forget checked on a node that was down", "store created",
          "store deleted", "store abandoned", "store's name used again",
          "store replaced from a backup", "entries sent from the disk"}) {
        CAPTURE(what);
        CHECK(seen.contains(what));
    }
}

TEST_CASE("sim: leases hold while leaders are cut off and voters restart at once") {
    Overrides overrides;
    // Random faults rarely restart just the voters on which a leader's lease rests.
    overrides.change_swarm = [](Swarm& swarm) {
        lease_trouble(swarm);
        swarm.every = {.trap_ns = 1 * second};
        swarm.transfer_every_ns = 0;
    };
    REQUIRE(first_violation(overrides, 6) == "");
    overrides.change_swarm = lease_trouble;
    CHECK(first_violation(overrides, seed_count(4, 60)) == "");
}

TEST_CASE("sim: leases hold while replies come late and connections break") {
    Overrides overrides;
    overrides.change_swarm = [](Swarm& swarm) {
        lease_trouble(swarm);
        // Some reply is almost always under way when a leader pauses or a connection stalls.
        swarm.heartbeat_ticks = 4;
        swarm.delay_ns = 5 * ms;
        swarm.every = {.pause_ns = 2 * second,
                       .partition_ns = 1 * second,
                       .reset_ns = 200 * ms,
                       .clog_ns = 1 * second};
        swarm.fault_lasts_ns = 1500 * ms;
        swarm.transfer_every_ns = 0;
    };
    CHECK(first_violation(overrides, seed_count(6, 30)) == "");
}

TEST_CASE("sim: no read is stale on a new leader") {
    Overrides overrides;
    overrides.change_swarm = [](Swarm& swarm) {
        small_and_busy(swarm);
        swarm.lease_reads = false;
        // A new leader then needs a while to commit its first entry.
        swarm.write_ns = 10 * ms;
        swarm.delay_ns = 5 * ms;
        swarm.clients = 8;
        swarm.weight_get = 100;
        swarm.every.crash_ns = 700 * ms;
    };
    CHECK(first_violation(overrides, 10) == "");
}

TEST_CASE("sim: no read is stale on a leader that is cut off and has a slow clock") {
    Overrides overrides;
    overrides.change_swarm = [](Swarm& swarm) {
        small_and_busy(swarm);
        swarm.lease_reads = false;
        swarm.drift_per_mille = 400;
        swarm.clients = 8;
        swarm.weight_get = 100;
        swarm.every.partition_ns = 500 * ms;
        swarm.fault_lasts_ns = 1 * second;
    };
    CHECK(first_violation(overrides, 10) == "");
}

TEST_CASE("sim: late and doubled messages delete no entry") {
    Overrides overrides;
    overrides.change_swarm = [](Swarm& swarm) {
        small_and_busy(swarm);
        swarm.duplicate_of_10000 = 3000;
        swarm.write_ns = 2 * ms;
        swarm.think_ns = 1 * ms;
        swarm.faults_until_ns = 2 * second;
    };
    CHECK(first_violation(overrides, 5) == "");
}

TEST_CASE("sim: a flipped bit in the log is never taken for its end") {
    Overrides overrides;
    overrides.change_swarm = [](Swarm& swarm) {
        small_and_busy(swarm);
        swarm.every.crash_ns = 500 * ms;
        swarm.flips_bits = true;
        swarm.snapshot_entries = 100'000;
        swarm.think_ns = 100 * ms;
    };
    CHECK(first_violation(overrides, 10) == "");
}

TEST_CASE("sim: entries that a later leader replaced stay gone after a restart") {
    Overrides overrides;
    overrides.change_swarm = [](Swarm& swarm) {
        small_and_busy(swarm);
        swarm.every = {.crash_ns = 1 * second, .partition_ns = 1 * second};
        swarm.fault_lasts_ns = 1 * second;
        swarm.faults_until_ns = 60 * second;
        swarm.election_ticks = 15;
        swarm.snapshot_entries = 100'000;
        swarm.think_ns = 300 * ms;  // so that a former leader often has just one entry too many
        swarm.weight_get = swarm.watchers = 0;
    };
    CHECK(first_violation(overrides, 10) == "");
}

TEST_CASE("sim: a deleted store keeps its files until a snapshot has the deletion") {
    Overrides overrides;
    overrides.change_swarm = [](Swarm& swarm) {
        small_and_busy(swarm);
        swarm.store_names = 2;
        swarm.stores_every_ns = 100 * ms;
        swarm.every.crash_ns = 500 * ms;
        swarm.fault_lasts_ns = 100 * ms;
        swarm.write_ns = 10 * ms;
        swarm.snapshot_entries = 10;
        swarm.clients = 1;
        swarm.watchers = 0;
        swarm.think_ns = 200 * ms;
        swarm.faults_until_ns = 30 * second;
    };
    CHECK(first_violation(overrides, 4) == "");
}

TEST_CASE("sim: streams miss nothing on a node that installs a snapshot") {
    Overrides overrides;
    overrides.change_swarm = [](Swarm& swarm) {
        small_and_busy(swarm);
        swarm.every.partition_ns = 1 * second;
        swarm.fault_lasts_ns = 1 * second;
        swarm.snapshot_entries = 10;
        swarm.history_events_max = 3;
        swarm.watchers = 6;
    };
    CHECK(first_violation(overrides, 4) == "");
}

// Consecutive seeds have each kind of sickness once.
TEST_CASE("sim: the majority keeps its pace beside a sick member") {
    for (std::uint64_t seed = 0; seed < 5; ++seed) {
        CAPTURE(seed);
        REQUIRE(run_sick_member(seed) == "");
    }
}

TEST_CASE("sim: a lock has one holder, and isn't free while somebody waits") {
    for (std::uint64_t seed = 0; seed < 20; ++seed) {
        CAPTURE(seed);
        REQUIRE(run_locks(seed) == "");
    }
}

TEST_CASE("sim: a write that commits after its deadline has an unknown outcome") {
    Overrides overrides;
    overrides.change_swarm = [](Swarm& swarm) {
        small_and_busy(swarm);
        swarm.heartbeat_ticks = 40;
        swarm.election_ticks = 400;  // the leader outlasts the clients' timeout
        swarm.every = {.partition_ns = 4 * second, .disk_stall_ns = 1 * second};
        swarm.fault_lasts_ns = 3 * second;
        swarm.faults_until_ns = 60 * second;
        swarm.think_ns = 200 * ms;
        swarm.keyed_of_10000 = 0;
    };
    CHECK(first_violation(overrides, 10) == "");
}

TEST_CASE("sim: streams hear of a gap on nodes that started from a snapshot") {
    Overrides overrides;
    overrides.change_swarm = [](Swarm& swarm) {
        small_and_busy(swarm);
        swarm.every.crash_ns = 500 * ms;
        swarm.every.storm_ns = 2 * second;
        swarm.snapshot_entries = 10;
        swarm.history_events_max = 3;
        swarm.watchers = 6;
    };
    CHECK(first_violation(overrides, 5) == "");
}

TEST_CASE("sim: clients reach all limits, and the limits hold") {
    Overrides overrides;
    overrides.change_swarm = little_room;
    std::map<std::string, std::uint64_t> seen;
    for (std::uint64_t seed = 1; seed <= 12; ++seed) {
        CAPTURE(seed);
        Report report = run(seed, overrides);
        CHECK(report.violation == "");
        seen.merge(report.counters);
    }
    for (const std::string what :
         {"write refused, store full", "write refused, grant full",
          "refused write found room later", "limit lowered", "limit raised",
          "value replaced beyond the limit", "restored node forgot versions",
          "idempotency results forgotten", "read-only transaction", "usage read"}) {
        CAPTURE(what);
        CHECK(seen.contains(what));
    }
}

// Most runs have so little data that a snapshot has all values before it first waits for the disk.
TEST_CASE("sim: snapshots that are written while the values change can be loaded") {
    Overrides overrides;
    overrides.change_swarm = [](Swarm& swarm) {
        only_power_losses(swarm);
        swarm.snapshot_entries = 10;
        swarm.snapshot_chunk_bytes = 64;
        swarm.write_ns = 300 * us;
        swarm.delay_ns = swarm.jitter_ns = 50 * us;
        swarm.value_bytes_max = 6000;
        swarm.data_bytes = swarm.grant_bytes = 0;
        swarm.names = 6;
        swarm.think_ns = 5 * ms;
        swarm.faults_until_ns = 2 * second;
    };
    for (std::uint64_t seed = 1; seed <= 4; ++seed) {
        CAPTURE(seed);
        CHECK(run(seed, overrides).violation == "");
    }
}

TEST_CASE("sim: the etcd API's transactions, ranges, leases and progress hold under all faults") {
    Overrides overrides;
    overrides.change_swarm = [](Swarm& swarm) {
        swarm.weight_etcd = 300;
        swarm.watchers = 3;
        swarm.think_ns = std::max(swarm.think_ns, 30 * ms);  // so that leases have time to expire
        swarm.faults_until_ns = 15 * second;
    };
    std::map<std::string, std::uint64_t> seen;
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        CAPTURE(seed);
        Report report = run(seed, overrides);
        CHECK(report.violation == "");
        seen.merge(report.counters);
    }
    for (const std::string what : {"etcd transaction", "etcd range", "etcd range of the past",
                                   "etcd range compacted", "etcd lease renewed", "etcd lease read",
                                   "etcd lease expired", "progress beyond the last message",
                                   "stream reader fell behind", "event taken without a format"}) {
        CAPTURE(what);
        CHECK(seen.contains(what));
    }
}

TEST_CASE("sim: no write of a user passes after its right was taken away, under all faults") {
    Overrides overrides;
    overrides.change_swarm = [](Swarm& swarm) {
        swarm.tokens_every_ns = 3 * second;
        swarm.users_every_ns = 50 * ms;
        swarm.weight_transaction = swarm.weight_etcd = 40;
        swarm.think_ns = 20 * ms;
        swarm.faults_until_ns = 12 * second;
    };
    std::map<std::string, std::uint64_t> seen;
    for (std::uint64_t seed = 1; seed <= 30; ++seed) {
        CAPTURE(seed);
        const Report report = run(seed, overrides);
        CHECK(report.violation == "");
        for (const auto& [what, times] : report.counters) {
            seen[what] += times;
        }
    }
    CHECK(seen["user's write accepted"] >= 500);
    CHECK(seen["user's write refused, right just lost"] >= 50);
    CHECK(seen["user's write refused, token just ended"] >= 5);
    for (const std::string what : {"user command refused", "user command refused, no administrator",
                                   "store began with users", "snapshot installed"}) {
        CAPTURE(what);
        CHECK(seen.contains(what));
    }
}

TEST_CASE("sim: each add counts once while leaders change and clients retry") {
    Overrides overrides;
    overrides.change_swarm = [](Swarm& swarm) {
        small_and_busy(swarm);
        swarm.weight_counter = 600;
        swarm.keyed_of_10000 = 8000;
        swarm.ttl_of_10000 = 4000;
        swarm.ttl_ns = 100 * ms;
        swarm.write_ns = swarm.delay_ns = 3 * ms;
        swarm.every = {.crash_ns = 600 * ms, .partition_ns = 2 * second, .reset_ns = 300 * ms};
        swarm.transfer_every_ns = 1 * second;
    };
    std::map<std::string, std::uint64_t> seen;
    for (std::uint64_t seed = 1; seed <= seed_count(6, 30); ++seed) {
        CAPTURE(seed);
        Report report = run(seed, overrides);
        REQUIRE(report.violation == "");
        seen.merge(report.counters);
    }
    for (const std::string what :
         {"add replayed in a later term", "add refused, other content", "add refused, overflow",
          "add refused, out of range", "value expired", "transaction refused, cluster version"}) {
        CAPTURE(what);
        CHECK(seen.contains(what));
    }
}

TEST_CASE("sim: a disk that reports what it has not written is found out") {
    Overrides overrides;
    overrides.change_swarm = only_power_losses;
    CHECK(first_violation(overrides, seed_count(2, 10)) == "");
    overrides.break_storage = true;
    CHECK(first_violation(overrides, 10) != "");
}

TEST_CASE("sim: a power cut takes what was never synced") {
    Overrides overrides;
    overrides.change_swarm = [](Swarm& swarm) {
        only_power_losses(swarm);
        swarm.syncs = false;
    };
    CHECK(first_violation(overrides, 10) != "");
}

TEST_CASE("sim: a cluster that lost its majority for good does not pass as at rest") {
    Overrides overrides;
    overrides.change_swarm = [](Swarm& swarm) {
        only_power_losses(swarm);
        swarm.nodes = 3;
        swarm.lose_of_10000 = 10'000;
        swarm.faults_until_ns = 1 * second;
    };
    overrides.mischief_goes_on = true;
    CHECK(first_violation(overrides, 1).find("does not come to rest") != std::string::npos);
}

TEST_CASE("sim: what streams were told is judged, and so are idempotency keys") {
    std::size_t lost = 0;
    std::size_t replays = 0;
    for (std::uint64_t seed = 1;
         seed <= seed_count(2, 12) || ((lost == 0 || replays == 0) && seed <= 60); ++seed) {
        CAPTURE(seed);
        const Report report = run(seed);
        CHECK(report.violation == "");
        const cairn::checker::Place end{report.entries};
        for (std::size_t i = 0; i < report.streams.size(); ++i) {
            std::vector<StreamRecord> streams = report.streams;
            CHECK(judge_streams(report.agreed_events, streams, end) == "");
            auto& received = streams[i].received;
            // One after which the same connection tells of more: a reader that resumes says itself
            // from where.
            using Told = cairn::checker::Received::Kind;
            const auto event = std::adjacent_find(
                received.begin(), received.end(), [](const auto& message, const auto& next) {
                    return message.kind == Told::event && next.kind == Told::event;
                });
            if (event != received.end()) {
                received.erase(event);
                ++lost;
                CHECK(judge_streams(report.agreed_events, streams, end) != "");
            }
        }
        std::vector<cairn::checker::KeyedCommand> keyed = report.keyed;
        CHECK(judge_keyed(keyed) == "");
        const auto replay = std::find_if(keyed.begin(), keyed.end(), [](const auto& command) {
            return command.result == cairn::checker::KeyedCommand::Result::replayed;
        });
        if (replay != keyed.end()) {
            replay->result = cairn::checker::KeyedCommand::Result::applied;
            ++replays;
            CHECK(judge_keyed(keyed) != "");
        }
    }
    CHECK(lost > 0);
    CHECK(replays > 0);
}

TEST_CASE("sim: only a core of the voters gets well, and serves") {
    Overrides overrides;
    overrides.change_swarm = [](Swarm& swarm) {
        swarm.only_core_heals = true;
        swarm.faults_until_ns = 6 * second;
    };
    std::uint64_t cores = 0;
    for (std::uint64_t seed = 300; seed < 300 + seed_count(4, 20); ++seed) {
        CAPTURE(seed);
        const Report report = run(seed, overrides);
        CHECK(report.violation == "");
        cores += report.counters.contains("core alone healed") ? 1 : 0;
    }
    CHECK(cores >= seed_count(1, 5));
}

int main(int argc, char** argv) {
    plays_all_seeds = std::ranges::count(std::span(argv, static_cast<std::size_t>(argc)),
                                         std::string_view("--all-seeds")) > 0;
    spdlog::set_level(spdlog::level::off);
    return doctest::Context(argc, argv).run();
}
