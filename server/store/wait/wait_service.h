// Lets writes that create a value wait for its name. Each node keeps its clients' writes
// (WaitingWrites), and the leader decides their order (WaitQueue). This class connects the two.
// Waiting needs no log entry, and no message between a waiter's arrival and its turn.
//
// Each term has a new queue, in which the nodes enqueue their waiters again.
//
// Owned by the replica, on the Raft thread. Arguments passed by reference must outlive it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <span>

#include "cairn/server/v1/peer.pb.h"
#include "raft/core/core.h"
#include "raft/core/transport.h"
#include "server/base/clock.h"
#include "server/store/backend.h"
#include "server/store/node_state.h"
#include "server/store/store_state.h"
#include "server/store/wait/wait_queue.h"
#include "server/store/wait/waiting_writes.h"

namespace cairn::server {

class WaitService {
 public:
    // A new leader grants nothing for this long, so that it first hears of all nodes' waiters.
    static constexpr std::int64_t new_leader_pause_ns = 100 * ns_per_ms;

    struct Dependencies {
        const raft::Core& core;
        raft::Transport& transport;
        const StoreState& state;
        const NodeState& host;
        const StoreView& view;
        Clock& clock;
    };

    // See WaitingWrites for the last two arguments.
    WaitService(const Dependencies& dependencies, std::function<void(AskedPointer<Write>)> start,
                std::uint64_t first_id);

    void submit(AskedPointer<Write> asked);
    void submit(AskedPointer<ListWaiters> asked);
    // Returns false if the request isn't a waiting write.
    bool end_wait(const EndWait& end);

    // For every note of the store, which need not have a WaitNote.
    void on_note(raft::NodeId from, const v1::PeerNote& note);
    void on_peer_disconnected(raft::NodeId peer);
    void on_applied(const raft::Entry& entry, const fsm::Output& output) {
        if (queue_.size() != 0 && entry.kind == raft::EntryKind::command &&
            output.status == fsm::Status::ok && !output.replayed) {
            queue_.on_succeeded(entry.payload.view());
        }
    }
    void on_events(std::span<const fsm::Event> events) { queue_.on_events(events); }
    void on_installed() { queue_.on_state_replaced(); }

    // Call it after the turn's entries have been applied.
    void turn();
    std::int64_t next_turn_ns() const;
    // The write queue must have stopped before.
    void stop();

    std::size_t own_waiter_count() const { return writes_.size(); }
    // Those of all nodes, on the leader.
    std::size_t queued_waiter_count() const { return queue_.size(); }
    // For tests.
    const WaitQueue& queue() const { return queue_; }
    const WaitingWrites& writes() const { return writes_; }

 private:
    // Starts over if the term has changed, or the leader.
    void follow_leader(std::int64_t now_ns);
    void send_again();
    void receive(raft::NodeId from, const v1::WaitNote& note, std::int64_t now_ns);
    void end_hopeless_waits(std::int64_t now_ns);
    bool can_serve() const;
    bool has_requests() const { return writes_.has_output() || unsent_list_id_ <= last_list_id_; }
    void send_requests(std::int64_t now_ns);
    void send_replies(std::int64_t now_ns);
    bool has_room(raft::NodeId node);
    [[nodiscard]] bool send(raft::NodeId node, v1::PeerNote& note, std::int64_t now_ns);

    const Dependencies store_;
    const raft::NodeId self_;
    WaitingWrites writes_;
    WaitQueue queue_;
    std::map<std::uint64_t, AskedPointer<ListWaiters>> lists_;  // by id
    std::uint64_t last_list_id_;
    std::uint64_t unsent_list_id_ = last_list_id_ + 1;  // the first one
    raft::Term term_ = 0;
    raft::NodeId queue_node_ = 0;  // 0: there is no leader
    std::int64_t serves_from_ns_ = 0;
    bool is_used_ = false;  // until then, a turn costs nothing
};

}  // namespace cairn::server
