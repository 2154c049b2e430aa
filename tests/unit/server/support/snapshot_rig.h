// The snapshot service over one node, with everything around it in the hand of the test.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "server/store/snapshot/snapshot_service.h"
#include "tests/support/snapshot_testing.h"
#include "tests/unit/server/support/replica_testing.h"

namespace cairn::server::test::snapshots {

inline SnapshotLimits small_limits() {
    SnapshotLimits limits;
    limits.entries_between = 1'000'000;
    limits.entries_kept = 0;
    limits.slice_bytes = 64;
    limits.chunk_bytes = 64;
    limits.window_bytes = 128;
    return limits;
}

struct Taken {
    int count = 0;
    raft::Index index = 0;
    std::string error;
};

// The service over node 1, a state machine that applies what the node commits, and a store.
struct Rig {
    explicit Rig(std::vector<raft::NodeId> voters, const SnapshotLimits& service_limits = {},
                 const raft::CoreOptions& core = core_options())
        : limits(service_limits),
          store(raft::test::open_snapshots(files)),
          node(std::move(voters), core),
          service(node.node, node.storage, state, dependencies, limits, 77,
                  [this](std::optional<fsm::StateMachine> machine, const std::string& error) {
                      load_error = error;
                      if (machine) {
                          ++installs;
                          state.put(std::move(*machine));
                      }
                  }) {
        node.committed_hook = [this](const raft::Entry& entry) {
            std::vector<fsm::Event> events;
            state.data()->apply(entry.index, entry.stamp_ns, entry.payload.view(), events);
        };
    }
    void write(int count, int start = 0) {
        std::vector<raft::Payload> payloads;
        for (int i = start; i < start + count; ++i) {
            payloads.push_back(
                raft::Payload::copy_of(set_command("name" + std::to_string(i), "value")));
        }
        REQUIRE(node.node.propose(payloads, now).error == raft::ProposeError::none);
        node.settle();
        if (node.node.core().configuration().voters.size() > 1) {
            raft::AppendEntriesReply reply;
            reply.header = node.from(2, node.node.core().term());
            reply.match_index = node.node.core().log().last_index();
            node.step(reply);
        }
        REQUIRE(state.summary().applied_index() == node.node.core().log().last_index());
    }
    void turn() {
        procedures.set_time(now);
        service.turn(now, true, {.is_short = is_disk_short, .free_bytes = free_disk_bytes});
        procedures.turn(now);
    }
    // What the node heard goes to the service; turns and jobs until there are none.
    void settle() {
        turn_wanted = true;
        for (int i = 0; i < 10'000 && (turn_wanted || !runner.jobs.empty()); ++i) {
            turn_wanted = false;
            node.settle();
            for (const raft::NodeId peer : std::exchange(node.wanted, {})) {
                service.on_wanted(peer);
            }
            for (const auto& chunk : std::exchange(node.chunks, {})) {
                service.on_chunk(chunk);
            }
            for (const auto& reply : std::exchange(node.replies, {})) {
                service.on_reply(reply);
            }
            turn();
            runner.run_all();
        }
        REQUIRE_FALSE(turn_wanted);
        node.settle();
    }
    void pass(std::int64_t ns) {
        now += ns;
        settle();
    }
    void ask() {
        service.take([this](raft::Index index, const std::string& error) {
            ++taken.count;
            taken.index = index;
            taken.error = error;
        });
    }
    std::vector<raft::InstallSnapshot> sent_chunks() {
        std::vector<raft::InstallSnapshot> chunks;
        for (const raft::Message& message : std::exchange(node.transport.messages, {})) {
            if (const auto* chunk = std::get_if<raft::InstallSnapshot>(&message)) {
                chunks.push_back(*chunk);
            }
        }
        return chunks;
    }
    std::vector<raft::InstallSnapshotReply> sent_replies() {
        std::vector<raft::InstallSnapshotReply> replies;
        for (const raft::Message& message : std::exchange(node.transport.messages, {})) {
            if (const auto* reply = std::get_if<raft::InstallSnapshotReply>(&message)) {
                replies.push_back(*reply);
            }
        }
        return replies;
    }
    // Leader of three whose log begins behind what node 3 has; node 3 is sent a snapshot.
    void lead_far_ahead() {
        node.lead();
        write(30);
        ask();
        settle();
        REQUIRE(taken.index == state.summary().applied_index());
        REQUIRE(node.node.core().log().base().index == taken.index);
        beat();
    }
    // A heartbeat's time, with node 2 alive.
    void beat() {
        for (int i = 0; i < 2; ++i) {
            node.node.on_tick(now);
        }
        settle();
    }
    void acknowledge(const raft::InstallSnapshot& chunk, std::uint64_t next_offset) {
        node.step(raft::InstallSnapshotReply{node.from(3, node.node.core().term()),
                                             chunk.last_included.index, next_offset});
        settle();
    }

    const SnapshotLimits limits;
    raft::test::MemoryFileSystem files;
    std::shared_ptr<raft::SnapshotStore> store;
    TestNode node;
    HeldRunner runner;
    StoreState state;
    bool turn_wanted = false;
    bool is_disk_short = false;
    std::uint64_t free_disk_bytes = UINT64_MAX;
    int installs = 0;
    std::string load_error;
    std::int64_t now = 1000 * ms;
    Taken taken;
    Procedures procedures{[this] { turn_wanted = true; }};
    SnapshotDependencies dependencies{procedures, runner, store, [this] { turn_wanted = true; },
                                      std::make_shared<raft::WalEntryReader>(files, "/wal")};
    SnapshotService service;
};

}  // namespace cairn::server::test::snapshots
