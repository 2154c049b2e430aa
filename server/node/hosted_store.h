// One store on this node: its replica, and its ways to the connections and threads that all share.
//
// Owned by the StoreSet, on the Raft thread.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "server/node/node_options.h"

namespace cairn::server {

class HostedStore;

// Decides when a store's replica gets its turn.
class StoreScheduler {
 public:
    virtual ~StoreScheduler() = default;

    virtual void request_turn(HostedStore& store) = 0;
    // With the node's next turn, whatever causes that.
    virtual void join_next_turn(HostedStore& store) = 0;
    virtual bool has_waiting_stores() const = 0;
};

class HostedStore final : private raft::Transport, private SnapshotRunner {
 public:
    // `view` is null for the default store, which has the node's.
    HostedStore(std::shared_ptr<StoreView> view, const NodeSurroundings& node,
                StoreScheduler& scheduler);

    fsm::StoreId id() const { return own_view_ ? own_view_->id : fsm::default_store_id; }
    std::shared_ptr<const StoreView> view() const { return own_view_; }

    // The snapshots of any store but the default one come first, in one of these two ways. If they
    // can't be opened, the log says why, and the next call tries again.
    void adopt_snapshots(std::unique_ptr<raft::SnapshotStore> snapshots);
    void open_snapshots(raft::FileSystem& files, const std::string& directory,
                        const raft::SnapshotOptions& options);
    bool has_snapshots() const { return has_snapshots_; }
    SnapshotRunner& runner() { return *this; }

    void start(raft::Core core, fsm::StateMachine state, ReplicaOptions options, NodeState& node,
               std::int64_t hand_over_pause_ns);
    // Null before start().
    Replica* replica() const { return replica_.get(); }
    // Jobs on other threads refer to it.
    bool has_jobs() const { return jobs_ > 0; }

    // The StoreSet and the shared heartbeat keep these.
    bool is_due = false;
    bool joins_next_turn = false;
    fsm::Index deleted_at = 0;  // the default store's applied index then; 0: it exists
    std::shared_ptr<const VisibleStore> visible;  // null: clients can't use it
    raft::NodeId disowned_by = 0;  // its leader, whose last shared heartbeat didn't list it

 private:
    // raft::Transport
    void send(const raft::Message& message) override { node_.transport.send(message); }
    bool send_application(raft::NodeId to, std::string_view bytes) override;
    bool has_room(raft::NodeId to, std::size_t bytes) override;
    void flush() override;
    // The node's Membership sets them for all stores.
    void set_members(std::span<const raft::Member> /*members*/,
                     std::span<const raft::NodeId> /*removed*/,
                     const raft::Standing& /*standing*/) override {}
    void set_cluster_version(raft::ClusterVersion version) override;
    std::vector<raft::PeerStatus> peers() const override { return node_.transport.peers(); }

    // SnapshotRunner
    bool run(std::function<void(raft::SnapshotStore&)> work, std::function<void()> done) override;
    void release_free_memory() override { node_.runner.release_free_memory(); }

    // Counts a job until the result is called.
    std::function<void()> counted(std::function<void()> done);

    const std::shared_ptr<StoreView> own_view_;
    const NodeSurroundings& node_;
    StoreScheduler& scheduler_;
    std::string note_suffix_;  // makes a PeerNote this store's
    // Only the snapshot thread uses it. Its jobs may outlive this object when the node stops.
    const std::shared_ptr<std::unique_ptr<raft::SnapshotStore>> snapshots_ =
        std::make_shared<std::unique_ptr<raft::SnapshotStore>>();
    bool has_snapshots_ = false;
    std::string open_error_;  // the last one that was logged
    std::size_t jobs_ = 0;
    std::unique_ptr<Replica> replica_;
};

}  // namespace cairn::server
