// The stores of this node. It gives them their turns, and deletes the files of those that were
// closed.
//
// Owned by the node, on the Raft thread.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "server/node/hosted_store.h"
#include "server/node/stored_data.h"

namespace cairn::server {

class StoreSet {
 public:
    using Stores = std::map<fsm::StoreId, std::unique_ptr<HostedStore>>;
    using Tombstones = std::map<fsm::StoreId, fsm::Index>;

    // Starts the stores in `data`, and blocks while they apply their logs up to the checkpoints.
    // The last three arguments outlive it.
    StoreSet(const raft::CoreOptions& core, StoredData data, const NodeOptions& options,
             const NodeSurroundings& node, NodeState& state);

    // The stores that aren't closed.
    const Stores& all() const { return stores_; }
    // The stores that have a replica, by id.
    const std::vector<HostedStore*>& running() const { return running_; }
    // Changes whenever running() does.
    std::uint64_t version() const { return version_; }
    // Null if there is none.
    HostedStore* find(fsm::StoreId id) const;
    // Null also if it has no replica yet.
    Replica* replica_of(fsm::StoreId id) const;
    // Calls `use` with the replica of each store.
    template <class Use>
    void for_each(const Use& use) const {
        for (HostedStore* const store : running_) {
            use(*store->replica());
        }
    }
    // The running stores that aren't quiescent (quiescence.h). Periodic work visits only these. A
    // store stays here for a whole heartbeat interval after its last turn.
    const std::map<fsm::StoreId, HostedStore*>& awake() const { return awake_; }
    template <class Use>
    void for_each_awake(const Use& use) const {
        for (const auto& [id, store] : awake_) {
            use(*store->replica());
        }
    }
    // The number of quiescent stores for each Leadership::balanced_leader().
    const std::map<raft::NodeId, int>& quiescent_leaders() const { return quiescent_leaders_; }
    bool leads_any() const;
    // The replicas that a restart would open, which includes some that are closed.
    std::vector<const Replica*> on_disk() const;
    // Returns the logs of the stores, for repairing the log on disk.
    std::vector<raft::GroupLog> logs() const;
    // Returns whether logs() has all entries after the snapshots. If not, it asks for newer ones.
    bool prepare_logs() const;

    HostedStore& add(fsm::StoreId id, std::shared_ptr<raft::SnapshotStore> snapshots = nullptr);
    // The snapshot that `log` continues is on disk.
    void start(HostedStore& store, raft::CoreStart log, fsm::StateMachine state);
    // Closes a store that the catalog no longer has at `catalog_index`.
    void close(HostedStore& store, fsm::Index catalog_index);
    // The stores that were closed since the catalog's snapshot, also before a restart, each with
    // the `catalog_index` that close() got.
    const Tombstones& tombstones() const { return tombstones_; }
    // Deletes the files of the stores that the catalog's snapshot lacks, or whose tombstones are
    // `saved`. If the files were deleted earlier, a restart would open the stores again, without
    // their entries and votes.
    void remove_closed(fsm::Index snapshot_index, const Tombstones& saved, std::int64_t steady_ns);

    // Whether the files of a closed store are still there.
    bool has_closed() const { return !deleted_.empty(); }
    // The stores that were closed since the last call.
    std::vector<fsm::StoreId> take_closed() { return std::exchange(closed_, {}); }

    // The store wakes at this steady time at the latest.
    void quiesce(HostedStore& store, std::int64_t until_ns);
    // These two also keep an awake store from quiescing at the next heartbeat.
    void wake(HostedStore& store);
    void wake_all();
    void wake_due(std::int64_t steady_ns);
    // The steady time at which the first quiescent store is due.
    std::int64_t next_wake_ns() const {
        return deadlines_.empty() ? next_turn::never : deadlines_.begin()->first;
    }

    // Wakes the store, and records that it needs a turn. The caller must request one.
    void note_due(HostedStore& store);
    void request_turn(HostedStore& store);
    // The store gets a turn with the node's next one, whatever causes that.
    void join_next_turn(HostedStore& store);
    // Gives the stores that wait their turns, for about turn_ns_max. The group of the metadata
    // sends its own heartbeats, so it can't wait, and always gets one.
    void turn();
    bool has_waiting_stores() const { return waiting_in_turn_ > 0; }
    // Whether a store was opened or started since the last call.
    bool take_change() { return std::exchange(has_changed_, false); }
    // Whether a visible store has got other tokens, or was suspended or resumed, in turn().
    bool has_access_changed() const { return has_access_changed_; }

 private:
    void take_turn(HostedStore& store);
    void remove_files(fsm::StoreId id, std::unique_ptr<HostedStore> store);

    const NodeOptions& options_;
    const NodeSurroundings& node_;
    NodeState& state_;
    const raft::CoreOptions core_options_;
    std::deque<HostedStore*> due_;
    std::vector<HostedStore*> joining_;  // the next turn
    std::size_t waiting_in_turn_ = 0;
    Stores stores_;
    Stores deleted_;  // until their files are gone; null: the store isn't loaded
    Tombstones tombstones_;
    std::vector<HostedStore*> running_;
    std::uint64_t version_ = 0;
    std::map<fsm::StoreId, HostedStore*> awake_;
    std::set<std::pair<std::int64_t, fsm::StoreId>> deadlines_;  // one for each quiescent store
    std::map<raft::NodeId, int> quiescent_leaders_;
    int quiescent_leaderships_ = 0;
    std::vector<fsm::StoreId> closed_;
    bool has_access_changed_ = false;
    bool has_changed_ = true;
    std::int64_t retry_removal_ns_ = 0;  // when files that couldn't be deleted are tried again
};

}  // namespace cairn::server
