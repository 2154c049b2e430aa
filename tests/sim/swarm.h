// What kind of run a seed makes: size and settings of the cluster, what its clients do, which
// faults there are and how often. Many runs have few kinds of fault, so that rare ones aren't
// drowned by others, and some have none.
#pragma once

#include <cstdint>

#include "fsm/limits.h"
#include "tests/sim/random.h"

namespace cairn::sim {

// Mean times between two of a kind, in virtual time; 0: never.
struct FaultTimes {
    std::int64_t crash_ns = 0;
    std::int64_t pause_ns = 0;
    std::int64_t partition_ns = 0;
    std::int64_t reset_ns = 0;  // of a connection
    std::int64_t clog_ns = 0;
    std::int64_t clock_jump_ns = 0;
    std::int64_t disk_stall_ns = 0;
    std::int64_t disk_error_ns = 0;
    std::int64_t disk_full_ns = 0;
    std::int64_t disk_loss_ns = 0;     // a node rejoins with an empty disk
    std::int64_t tampering_ns = 0;     // with the files of a running node
    std::int64_t store_damage_ns = 0;  // several nodes lose a snapshot, each of another store
    std::int64_t storm_ns = 0;         // several crash at once
    std::int64_t trap_ns = 0;  // a leader is cut off while those that promised it start anew
};

struct Swarm {
    // The cluster.
    int nodes = 3;
    int tick_ms = 10;
    int heartbeat_ticks = 5;
    int election_ticks = 30;
    bool rejoins = false;  // see pod.h; then no node begins with an older program
    bool lease_reads = true;
    std::size_t append_entries_max = 1024;
    std::size_t append_bytes_max = 1U << 20;
    std::size_t inflight_messages_max = 64;
    std::size_t uncommitted_entries_max = 65536;
    std::size_t uncommitted_bytes_max = 64U << 20;
    std::size_t pending_reads_max = 4096;
    std::size_t committed_entries_max = 2048;
    std::size_t short_values_max = 4000;
    std::size_t applied_per_turn_max = 1000;
    std::size_t large_write_bytes = 64U << 10;
    std::size_t writes_work_max = 16384;
    std::size_t log_memory_bytes_max = SIZE_MAX;
    std::size_t writes_held_max = 16384;
    std::size_t writes_held_bytes_max = 64U << 20;
    std::size_t writes_forwarded_max = 65536;
    std::size_t reads_waiting_max = 65536;
    std::size_t history_bytes_max = 64U << 20;
    std::uint64_t snapshot_entries = 100;
    std::size_t snapshot_chunk_bytes = 4096;
    std::uint64_t snapshot_window_bytes = 1U << 20;
    std::uint64_t segment_bytes = 64U << 10;
    std::size_t checkpoint_bytes = 0;  // of the log between two checkpoints; 0: the real limits
    std::uint64_t log_segments_max = 4;
    std::uint64_t record_bytes_max = 16U << 10;
    std::size_t history_events_max = 1000;
    std::int64_t history_ns = 0;  // on disk; 0: only in memory
    std::uint64_t history_disk_bytes = 1U << 20;
    std::uint64_t history_file_bytes = 4096;
    std::size_t history_backlog_bytes = 16U << 20;
    std::size_t work_limit_factor = 0;  // see fsm::WorkLimit::shrink_all()
    int drift_per_mille = 0;            // at most, of a node's clock against the others

    // The network.
    std::int64_t delay_ns = 200 * us;
    std::int64_t jitter_ns = 100 * us;
    std::uint64_t slow_of_10000 = 0;  // of transmissions: ten times the delay (a retransmission)
    std::uint64_t lose_of_10000 = 0;  // of Raft's messages
    std::uint64_t duplicate_of_10000 = 0;
    std::uint64_t reorder_of_10000 = 0;
    std::uint64_t socket_bytes_max = 1U << 20;
    std::uint64_t outbox_bytes_max = 1U << 20;

    // The disks.
    std::int64_t write_ns = 300 * us;
    std::uint64_t slow_write_of_10000 = 0;
    bool flips_bits = false;
    bool syncs = true;       // not, for a test of the simulation itself
    bool power_loss = true;  // crashes lose or tear what isn't synced

    // Faults.
    FaultTimes every;
    std::int64_t fault_lasts_ns = 2 * second;
    std::int64_t faults_until_ns = 40 * second;
    // In the end only a majority of the voters gets well; the others never do.
    bool only_core_heals = false;
    // The faults end when the status shows a new or repaired voter; another one then stays down.
    bool trusts_status = false;
    std::int64_t last_founder_delay_ns = 0;  // until its first start

    // Clients.
    int clients = 4;
    int watchers = 2;
    int names = 5;
    std::int64_t think_ns = 20 * ms;
    std::size_t value_bytes_max = 64;
    int weight_set = 30;
    int weight_create = 10;
    int weight_update = 20;
    int weight_delete = 10;
    int weight_get = 30;
    int weight_local = 10;
    int weight_lease = 10;
    int weight_list = 3;
    int weight_transaction = 10;
    int weight_etcd = 10;
    int weight_counter = 0;
    std::uint64_t keyed_of_10000 = 5000;  // writes with an idempotency key
    bool has_deadlines = true;            // false: no value or token of these clients expires
    std::uint64_t ttl_of_10000 = 2000;
    std::int64_t ttl_ns = 2 * second;
    std::int64_t membership_every_ns = 0;
    std::int64_t transfer_every_ns = 0;
    std::int64_t take_snapshot_every_ns = 0;
    std::int64_t tokens_every_ns = 0;  // changes of access tokens; 0: authentication is off
    std::int64_t users_every_ns = 0;   // changes of users and roles, in runs with tokens
    bool uses_history = false;         // see history_client.h
    bool forgets = false;              // then no node begins with an older program

    // Stores besides the default one, see store_operator.h.
    int store_names = 0;
    bool stores_differ = false;          // each store draws a Character, also the default one
    std::uint64_t idle_of_10000 = 5000;  // of those stores
    // How often a quiescent store gets a turn, to check that it has no work. That wakes it.
    std::uint64_t quiescent_check_of_10000 = 50;
    bool binds_certificates = false;
    std::int64_t stores_every_ns = 1 * second;

    // Each start of a node draws its limits between half of these and twice as much; 0: default.
    std::uint64_t data_bytes = 0;
    std::uint64_t versions_bytes = 0;
    std::uint64_t outcomes = 0;
    std::uint64_t outcome_bytes = 0;
    std::uint64_t grant_bytes = 0;  // the same for max_bytes, which half of the tokens have

    bool has_users() const { return tokens_every_ns != 0 && users_every_ns != 0; }
    // No command is larger: values, a few names with their ranges, a key.
    std::size_t command_bytes_max() const { return value_bytes_max + 800; }
    // A transaction of the etcd API can return all names with each of its 6 operations.
    std::size_t result_bytes_max() const {
        return command_bytes_max() * (weight_etcd == 0 ? 1 : 6 * static_cast<std::size_t>(names));
    }

    static Swarm of(std::uint64_t seed);
};

// How one store is used. Faults hide where a node treats its stores alike, although they differ.
struct Character {
    bool is_idle = false;  // after a few requests, until the last ones of the run
    bool has_ttls = true;
    bool has_users = true;  // only in a run with tokens
    bool has_watches = true;
    // The nodes' limits decide on checkpoints. Without one, a snapshot follows the first requests.
    bool has_checkpoint = true;

    static Character draw(const Swarm& swarm, Random random);
    // Returns the settings for the store's clients.
    Swarm applied_to(Swarm swarm) const;
};

// For one start of a node.
fsm::Limits draw_limits(const Swarm& swarm, Random random);

}  // namespace cairn::sim
