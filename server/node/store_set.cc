#include "server/node/store_set.h"

#include <algorithm>
#include <utility>

#include <spdlog/spdlog.h>

#include "raft/core/invariant.h"
#include "server/base/duration.h"

namespace cairn::server {

StoreSet::StoreSet(const raft::CoreOptions& core, StoredData data, const NodeOptions& options,
                   const NodeSurroundings& node, NodeState& state)
    : options_(options), node_(node), state_(state), core_options_(core) {
    if (const raft::DataDirectory* const directory = options.disk.directory) {
        state.log_reader =
            std::make_shared<raft::WalEntryReader>(directory->files(), directory->wal_directory(),
                                                   options.snapshots.log_memory_bytes_max / 8);
    }
    for (auto& [id, stored] : data.stores) {
        if (stored.log.log_replaced) {
            node.storage.reset_log(id, stored.log.start.base.index + 1);
        }
        HostedStore& store = add(id, std::move(stored.snapshots));
        store.damage = std::move(stored.damage);
        const std::vector<raft::EntryRange> ranges = stored.log.start.stored;
        start(store, std::move(stored.log.start), std::move(stored.state));
        if (!ranges.empty()) {
            store.replica()->replay(*data.reader, ranges);
        }
    }
    // Nobody could renew a TTL or elect a leader during the replays.
    for_each([now_ns = node.clock.steady_ns()](Replica& replica) {
        replica.node().restart_clock(now_ns);
        replica.leadership().restart_wait(now_ns);
    });
    for (const fsm::StoreId id : data.deleted_stores) {
        deleted_[id] = nullptr;
    }
    tombstones_ = std::move(data.tombstones);
}

HostedStore* StoreSet::find(fsm::StoreId id) const {
    const auto found = stores_.find(id);
    return found == stores_.end() ? nullptr : found->second.get();
}

Replica* StoreSet::replica_of(fsm::StoreId id) const {
    const HostedStore* const store = find(id);
    return store == nullptr ? nullptr : store->replica();
}

HostedStore& StoreSet::add(fsm::StoreId id, std::shared_ptr<raft::SnapshotStore> snapshots) {
    RAFT_ASSERT(!stores_.contains(id) && !deleted_.contains(id));
    stores_[id] = std::make_unique<HostedStore>(
        ClusterMetadata::setup_of(id, core_options_, options_, node_.view), std::move(snapshots),
        node_, *this);
    return *stores_[id];
}

void StoreSet::start(HostedStore& store, raft::CoreStart log, fsm::StateMachine state) {
    if (store.id() == ClusterMetadata::group()) {
        store.is_due = true;  // for good, so that it never enters due_
    }
    store.start(std::move(log), std::move(state), state_);
    running_.insert(std::ranges::upper_bound(running_, store.id(), {}, &HostedStore::id), &store);
    ++version_;
    awake_[store.id()] = &store;
    has_changed_ = true;
    request_turn(store);
}

void StoreSet::close(HostedStore& store, fsm::Index catalog_index) {
    RAFT_ASSERT(store.id() != ClusterMetadata::group() && catalog_index >= store.id());
    store.deleted_at = tombstones_[store.id()] = catalog_index;
    wake(store);
    awake_.erase(store.id());
    closed_.push_back(store.id());
    std::erase(due_, &store);
    std::erase(joining_, &store);
    std::erase(running_, &store);
    ++version_;
    if (Replica* const replica = store.replica()) {
        spdlog::info("{}deleted", replica->log_prefix());
        replica->close();
    }
    deleted_.insert(stores_.extract(store.id()));
}

bool StoreSet::leads_any() const {
    return quiescent_leaderships_ > 0 || std::ranges::any_of(awake_, [](const auto& each) {
               return each.second->replica()->leads();
           });
}

// ---- quiescence

void StoreSet::quiesce(HostedStore& store, std::int64_t until_ns) {
    RAFT_ASSERT(!store.quiescent && !store.is_due);
    Replica& replica = *store.replica();
    store.quiescent = {until_ns, replica.leadership().balanced_leader(), replica.leads()};
    ++quiescent_leaders_[store.quiescent->balanced_leader];
    quiescent_leaderships_ += replica.leads() ? 1 : 0;
    deadlines_.emplace(until_ns, store.id());
    awake_.erase(store.id());
    replica.quiesce();
}

void StoreSet::wake(HostedStore& store) {
    store.was_active = true;
    if (store.quiescent) {
        --quiescent_leaders_[store.quiescent->balanced_leader];
        quiescent_leaderships_ -= store.quiescent->leads ? 1 : 0;
        deadlines_.erase({store.quiescent->until_ns, store.id()});
        store.quiescent.reset();
        awake_[store.id()] = &store;
        store.replica()->wake();
    }
}

void StoreSet::wake_all() {
    for (HostedStore* const store : running_) {
        wake(*store);
    }
}

void StoreSet::wake_due(std::int64_t steady_ns) {
    while (!deadlines_.empty() && deadlines_.begin()->first <= steady_ns) {
        request_turn(*find(deadlines_.begin()->second));
    }
}

// ---- turns

void StoreSet::note_due(HostedStore& store) {
    wake(store);
    if (store.deleted_at == 0 && !std::exchange(store.is_due, true)) {
        due_.push_back(&store);
    }
}

void StoreSet::request_turn(HostedStore& store) {
    note_due(store);
    node_.request_turn();
}

void StoreSet::join_next_turn(HostedStore& store) {
    if (store.deleted_at == 0 && !std::exchange(store.joins_next_turn, true)) {
        joining_.push_back(&store);
    }
}

void StoreSet::turn() {
    has_access_changed_ = false;
    for (HostedStore* const store : joining_) {
        store->joins_next_turn = false;
        note_due(*store);
    }
    joining_.clear();
    const std::int64_t began_ns = due_.empty() ? 0 : node_.clock.steady_ns();
    for (waiting_in_turn_ = due_.size(); waiting_in_turn_ > 0;) {
        HostedStore& store = *due_.front();
        due_.pop_front();
        store.is_due = false;
        --waiting_in_turn_;
        take_turn(store);
        if (waiting_in_turn_ > 0 && node_.clock.steady_ns() - began_ns > turn_ns_max) {
            waiting_in_turn_ = 0;
            node_.request_turn();
        }
    }
    take_turn(*find(ClusterMetadata::group()));
}

void StoreSet::take_turn(HostedStore& store) {
    Replica* const replica = store.replica();
    if (replica == nullptr) {
        has_changed_ = true;
        return;
    }
    replica->turn();
    if (store.visible && (store.visible->tokens != replica->tokens().visible() ||
                          store.visible->is_suspended != replica->summary().is_suspended())) {
        has_access_changed_ = true;
    }
}

// ---- the disk

void StoreSet::remove_closed(fsm::Index snapshot_index, const Tombstones& saved,
                             std::int64_t steady_ns) {
    std::erase_if(tombstones_, [&](const auto& each) { return each.second <= snapshot_index; });
    for (auto next = deleted_.begin(); next != deleted_.end();) {
        const auto& [id, store] = *next;
        if (store ? (store->deleted_at > snapshot_index && !saved.contains(id)) || store->has_jobs()
                  : steady_ns < retry_removal_ns_) {
            ++next;
            continue;
        }
        auto removed = deleted_.extract(next++);
        remove_files(removed.key(), std::move(removed.mapped()));
    }
}

// Freeing its memory takes long, too.
void StoreSet::remove_files(fsm::StoreId id, std::unique_ptr<HostedStore> store) {
    const raft::DataDirectory& directory = *options_.disk.directory;
    const auto owner = std::make_shared<std::unique_ptr<HostedStore>>(std::move(store));
    const std::string path = store_directory_of(directory.path(), id);
    const auto removed = std::make_shared<raft::IoResult<void>>();
    const auto remove = [owner, &files = directory.files(), path, removed] {
        owner->reset();
        *removed = files.remove_tree(path);
    };
    const auto on_done = [this, id, path, removed] {
        if (!*removed) {
            spdlog::warn("can't delete {}: {}; retrying", path, removed->error().message());
            deleted_[id] = nullptr;
            retry_removal_ns_ = node_.clock.steady_ns() + options_.snapshots.retry_ns;
        }
    };
    if (node_.runner.run(remove, on_done)) {
        node_.storage.release(id, raft::release_all);
    } else {
        deleted_[id] = std::move(*owner);
    }
}

std::vector<const Replica*> StoreSet::on_disk() const {
    std::vector<const Replica*> replicas;
    for (const Stores* const some : {&stores_, &deleted_}) {
        for (const auto& [id, store] : *some) {
            if (store && store->replica() != nullptr) {
                replicas.push_back(store->replica());
            }
        }
    }
    return replicas;
}

bool StoreSet::prepare_logs() const {
    bool is_ready = true;
    for_each([&is_ready](Replica& replica) {
        if (SnapshotService& snapshots = replica.snapshots();
            snapshots.freeable_index() > snapshots.last_index()) {
            snapshots.take_including(snapshots.freeable_index());
            is_ready = false;
        }
    });
    return is_ready;
}

// Leaves out the entries that the storage hasn't received yet; they are appended later as usual.
std::vector<raft::GroupLog> StoreSet::logs() const {
    std::vector<raft::GroupLog> logs;
    for (const Replica* const each : on_disk()) {
        const Replica& replica = *each;
        const raft::Log& log = replica.core().log();
        const raft::Index after = std::max(
            log.base().index, std::min(replica.snapshots().last_index(), log.stable_index()));
        raft::GroupLog& added = logs.emplace_back(replica.core().options().group,
                                                  replica.core().hard_state(), after + 1);
        for (raft::Index index = after + 1; index <= log.handed_out_index(); ++index) {
            added.entries.push_back(log.at(index));
        }
    }
    return logs;
}

}  // namespace cairn::server
