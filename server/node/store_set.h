// The stores of this node. It opens and deletes them as the catalog says, gives them their turns,
// divides the node's limits among them, and shows the gateways which ones there are.
//
// Owned by the node, on the Raft thread. A store's files are deleted only once a snapshot of the
// default store lacks it. Otherwise a restart would open it again, without its entries and votes.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <ranges>
#include <vector>

#include "server/node/hosted_store.h"
#include "server/node/stored_data.h"

namespace cairn::server {

class StoreSet final : private StoreScheduler {
 public:
    // `core` and the state in `data` are the default store's. The arguments by reference outlive
    // it.
    StoreSet(raft::Core core, StoredData data, const NodeOptions& options,
             const NodeSurroundings& node, NodeState& state);

    Replica& default_store() const { return *default_.replica(); }
    const fsm::Catalog& catalog() const { return *catalog_; }
    // The default store's applied index when the catalog was last looked at.
    fsm::Index catalog_index() const { return catalog_index_; }
    // The stores besides the default one that have a replica and aren't deleted, by id.
    const std::vector<HostedStore*>& others() const { return running_; }
    // Any store that isn't deleted, or null.
    HostedStore* find(fsm::StoreId id);
    // Null also if it has no replica yet.
    Replica* replica_of(fsm::StoreId id) const;
    // Calls `use` with the replica of each store, the default one first.
    template <class Use>
    void for_each(const Use& use) const {
        use(default_store());
        for (HostedStore* const store : running_) {
            use(*store->replica());
        }
    }

    // For its founder. The snapshot that `start` continues is on disk.
    void start(HostedStore& store, raft::CoreStart start, fsm::StateMachine state);
    // It needs a turn, and the caller will ask for one.
    void note_due(HostedStore& store);
    // Gives the stores that wait their turns, for about turn_ns_max, and the default one always.
    void turn();
    void tick(std::int64_t steady_ns, std::int64_t utc_ns);
    // For the repair of the log.
    std::vector<raft::GroupLog> logs() const;

 private:
    // StoreScheduler
    void request_turn(HostedStore& store) override;
    void join_next_turn(HostedStore& store) override;
    bool has_waiting_stores() const override { return waiting_in_turn_ > 0; }

    HostedStore& add(fsm::StoreId id);
    void take_turn(HostedStore& store);
    void follow_catalog();
    void open_missing();
    void close(HostedStore& store);
    void share_limits();
    void show_stores();
    void list_running();
    void remove_deleted();
    void remove_files(fsm::StoreId id, std::unique_ptr<HostedStore> store);
    void shorten_logs();

    const NodeOptions& options_;
    const NodeSurroundings& node_;
    NodeState& state_;
    const raft::CoreOptions core_options_;  // of the default store
    raft::Random random_;
    std::deque<HostedStore*> due_;
    std::vector<HostedStore*> joining_;  // the next turn
    std::size_t waiting_in_turn_ = 0;
    HostedStore default_;
    std::map<fsm::StoreId, std::unique_ptr<HostedStore>> stores_;
    // Until their files are gone. Null: the store isn't loaded.
    std::map<fsm::StoreId, std::unique_ptr<HostedStore>> deleted_;
    std::vector<HostedStore*> running_;
    fsm::SharedCatalog catalog_ = std::make_shared<const fsm::Catalog>();
    fsm::Index catalog_index_ = 0;
    fsm::Index loaded_id_max_ = 0;  // of the stores that were on the disk at the start
    fsm::Limits limits_;            // of the default store, as they were shared
    fsm::SharedTokens shown_tokens_;
    bool is_shown_ = false;
    bool has_missing_ = false;  // a store of the catalog has no replica
    std::int64_t chores_ns_ = 0;
    std::int64_t retry_removal_ns_ = 0;  // when files that couldn't be deleted are tried again
};

}  // namespace cairn::server
