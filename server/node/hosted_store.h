// One store on this node: its replica, and its ways to the connections and threads that all share.
//
// Owned by the StoreSet, on the Raft thread.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "server/node/cluster_metadata.h"
#include "server/node/node_options.h"

namespace cairn::server {

class StoreSet;

class HostedStore final : private raft::Transport {
 public:
    // Without `snapshots`, open_snapshots() comes before start().
    HostedStore(StoreSetup setup, std::shared_ptr<raft::SnapshotStore> snapshots,
                const NodeSurroundings& node, StoreSet& stores);

    fsm::StoreId id() const { return setup_.core.group; }
    std::shared_ptr<const StoreView> view() const { return setup_.view; }
    bool shares_heartbeat() const { return setup_.core.shares_heartbeat; }

    // If they can't be opened, the log says why, and the next call tries again.
    void open_snapshots(raft::FileSystem& files, const std::string& directory,
                        const raft::SnapshotOptions& options);
    // Only jobs on the snapshot thread may use them. Null until they are open.
    const std::shared_ptr<raft::SnapshotStore>& snapshots() const { return snapshots_; }

    void start(raft::CoreStart log, fsm::StateMachine state, NodeState& node);
    // Null before start().
    Replica* replica() const { return replica_.get(); }
    // Jobs on other threads refer to it.
    bool has_jobs() const { return jobs_ > 0; }

    // The StoreSet, the CatalogFollower and the shared heartbeat keep these.
    bool is_due = false;
    bool joins_next_turn = false;
    bool was_active = true;  // whether the store had work since the last heartbeat
    struct Quiescent {
        std::int64_t until_ns = 0;  // steady
        raft::NodeId balanced_leader = 0;
        bool leads = false;
    };
    std::optional<Quiescent> quiescent;
    fsm::Index deleted_at = 0;                    // ClusterMetadata::index() then; 0: it exists
    std::shared_ptr<const VisibleStore> visible;  // null: clients can't use it
    std::optional<std::string> damage;            // StoreData::damage
    raft::NodeId disowned_by = 0;  // its leader, whose last shared heartbeat didn't list it

 private:
    // raft::Transport
    void send(const raft::Message& message) override { node_.transport.send(message); }
    bool send_application(raft::NodeId to, std::string_view bytes) override;
    bool has_room(raft::NodeId to, std::size_t bytes) override;
    void flush() override;
    // The node sets these for all stores.
    void set_members(std::span<const raft::Member> /*members*/,
                     std::span<const raft::NodeId> /*removed*/,
                     const raft::Standing& /*standing*/) override {}
    void set_cluster_version(raft::ClusterVersion /*version*/) override {}
    std::vector<raft::PeerStatus> peers() const override { return node_.transport.peers(); }

    // Returns a runner whose jobs count for has_jobs().
    JobRunner counted(const JobRunner& runner);

    StoreSetup setup_;
    const NodeSurroundings& node_;
    StoreSet& stores_;
    const JobRunner runner_ = counted(node_.runner);
    std::string note_suffix_;  // makes a PeerNote this store's
    std::shared_ptr<raft::SnapshotStore> snapshots_;
    std::string open_error_;  // the last one that was logged
    std::size_t jobs_ = 0;
    std::unique_ptr<Replica> replica_;
};

}  // namespace cairn::server
