#include "server/node/store_set.h"

#include <algorithm>
#include <bit>
#include <utility>

#include <spdlog/spdlog.h>

#include "server/base/duration.h"

namespace cairn::server {

StoreSet::StoreSet(raft::Core core, StoredData data, const NodeOptions& options,
                   const NodeSurroundings& node, NodeState& state)
    : options_(options),
      node_(node),
      state_(state),
      core_options_(core.options()),
      random_(options.random_seed + 1),
      default_(nullptr, node, *this),
      shown_tokens_(node.view.tokens.get()) {
    node.view.node = core_options_.id;
    node.view.cluster_id = options.cluster_id;
    default_.start(std::move(core), std::move(data.state), options.of_replica(), state,
                   options.disk.stall_ns);
    for (auto& [id, stored] : data.stores) {
        if (stored.log.log_replaced) {
            node.storage.reset_log(id, stored.log.start.base.index + 1);
        }
        HostedStore& store = add(id);
        store.adopt_snapshots(std::move(stored.snapshots));
        start(store, std::move(stored.log.start), std::move(stored.state));
        loaded_id_max_ = id;
    }
    for (const fsm::StoreId id : data.deleted_stores) {
        deleted_[id] = nullptr;
    }
    follow_catalog();
}

HostedStore* StoreSet::find(fsm::StoreId id) {
    if (id == fsm::default_store_id || id == core_options_.group) {
        return &default_;
    }
    const auto found = stores_.find(id);
    return found == stores_.end() ? nullptr : found->second.get();
}

Replica* StoreSet::replica_of(fsm::StoreId id) const {
    if (id == fsm::default_store_id) {
        return default_.replica();
    }
    const auto found = stores_.find(id);
    return found == stores_.end() ? nullptr : found->second->replica();
}

HostedStore& StoreSet::add(fsm::StoreId id) {
    auto view = std::make_shared<StoreView>();
    view->id = id;
    view->node = core_options_.id;
    view->cluster_id = raft::Random(options_.cluster_id + id).next();
    return *(stores_[id] = std::make_unique<HostedStore>(std::move(view), node_,
                                                         static_cast<StoreScheduler&>(*this)));
}

void StoreSet::start(HostedStore& store, raft::CoreStart start, fsm::StateMachine state) {
    raft::CoreOptions core = core_options_;
    core.group = store.id();
    core.joined = true;  // a store's configuration names the data directory of each voter
    core.shares_heartbeat = true;
    core.random_seed = random_.next();

    ReplicaOptions options = options_.of_replica();
    options.random_seed = random_.next();
    options.lineage = {.founding_id = random_.next() | 1U};
    options.operator_token.reset();
    options.needs_tokens = false;
    options.disk_history.idle_interval_ns = 10 * ns_per_s;
    options.disk_history.archive.file.directory =
        store_directory_of(options_.disk.directory->path(), store.id()) + "/history";

    store.start(raft::Core(core, std::move(start)), std::move(state), std::move(options), state_,
                options_.disk.stall_ns);
    const fsm::StoreEntry* const entry = catalog_->find(store.id());
    store.replica()->set_name(entry != nullptr ? entry->name : std::to_string(store.id()));
    list_running();
    limits_ = {};  // shares them again
    request_turn(store);
}

void StoreSet::list_running() {
    running_.clear();
    for (const auto& [id, store] : stores_) {
        if (store->replica() != nullptr) {
            running_.push_back(store.get());
        }
    }
}

// ---- turns

void StoreSet::note_due(HostedStore& store) {
    if (&store != &default_ && store.deleted_at == 0 && !std::exchange(store.is_due, true)) {
        due_.push_back(&store);
    }
}

void StoreSet::request_turn(HostedStore& store) {
    note_due(store);
    node_.request_turn();
}

void StoreSet::join_next_turn(HostedStore& store) {
    if (&store != &default_ && store.deleted_at == 0 &&
        !std::exchange(store.joins_next_turn, true)) {
        joining_.push_back(&store);
    }
}

void StoreSet::turn() {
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
    default_store().turn();
    follow_catalog();
}

void StoreSet::take_turn(HostedStore& store) {
    if (store.replica() == nullptr) {
        open_missing();
        return;
    }
    store.replica()->turn();
    is_shown_ =
        is_shown_ && (!store.visible || store.visible->tokens == store.replica()->visible_tokens());
}

void StoreSet::tick(std::int64_t steady_ns, std::int64_t utc_ns) {
    for_each([&](Replica& replica) { replica.tick(steady_ns, utc_ns); });
    if (constexpr std::int64_t interval_ns = 100 * ns_per_ms;
        steady_ns - chores_ns_ >= interval_ns) {
        chores_ns_ = steady_ns;
        open_missing();
        remove_deleted();
        shorten_logs();
    }
}

// ---- the catalog

void StoreSet::follow_catalog() {
    const fsm::StateMachine& state = default_store().state_machine();
    // A snapshot can skip both the creation and the deletion of a store that this node has.
    const bool passes_loaded =
        catalog_index_ < loaded_id_max_ && state.applied_index() > catalog_index_;
    catalog_index_ = state.applied_index();
    const bool has_changed = state.catalog() != catalog_ || passes_loaded;
    if (has_changed) {
        catalog_ = state.catalog();
        for (auto next = stores_.begin(); next != stores_.end();) {
            const auto store = next++;
            if (store->first <= catalog_index_ && catalog_->find(store->first) == nullptr) {
                close(*store->second);
                deleted_.insert(stores_.extract(store));
            }
        }
        list_running();
        has_missing_ = true;
        is_shown_ = false;
        open_missing();
    }
    if (has_changed || state.limits() != limits_) {
        share_limits();
    }
    if (!is_shown_ || shown_tokens_ != default_store().visible_tokens()) {
        show_stores();
    }
}

void StoreSet::open_missing() {
    if (!std::exchange(has_missing_, false) || options_.disk.directory == nullptr) {
        return;
    }
    for (const auto& [id, entry] : catalog_->stores()) {
        HostedStore& store = stores_.contains(id) ? *stores_[id] : add(id);
        if (store.replica() != nullptr) {
            continue;
        }
        if (store.has_snapshots() && entry.founder != core_options_.id) {
            start(store, {}, {});
            continue;
        }
        has_missing_ = true;
        raft::SnapshotOptions files = options_.snapshot_files;
        files.cluster_id = options_.cluster_id;
        files.group = id;
        files.salt = random_.next();
        const raft::DataDirectory& directory = *options_.disk.directory;
        store.open_snapshots(directory.files(),
                             raft::snapshot_directory_of(store_directory_of(directory.path(), id)),
                             files);
    }
}

void StoreSet::close(HostedStore& store) {
    store.deleted_at = catalog_index_;
    std::erase(due_, &store);
    std::erase(joining_, &store);
    if (Replica* const replica = store.replica()) {
        spdlog::info("{}deleted", replica->log_prefix());
        replica->close();
    }
    default_store().snapshots().release_log_until(catalog_index_);
}

void StoreSet::share_limits() {
    limits_ = default_store().state_machine().limits();
    state_.divisor = std::bit_ceil(catalog_->stores().size() + 1);
    state_.data_bytes_max = catalog_->stores().empty() ? fsm::Limits::none : limits_.data_bytes_max;
    for (HostedStore* const store : running_) {
        if (const fsm::StoreEntry* const entry = catalog_->find(store->id())) {
            fsm::Limits limits = limits_;
            limits.data_bytes_max =
                std::min(limits.data_bytes_max,
                         entry->max_bytes == 0 ? fsm::Limits::none : entry->max_bytes);
            store->replica()->set_name(entry->name);
            store->replica()->set_limits(limits);
        }
    }
}

void StoreSet::show_stores() {
    is_shown_ = true;
    shown_tokens_ = default_store().visible_tokens();
    std::vector<std::shared_ptr<const VisibleStore>> shown{std::make_shared<const VisibleStore>(
        std::string(fsm::default_store_name), unowned<StoreView>(node_.view), shown_tokens_)};
    for (const auto& [id, store] : stores_) {
        const fsm::StoreEntry* const entry = catalog_->find(id);
        if (entry == nullptr || !entry->is_published()) {
            continue;
        }
        fsm::SharedTokens tokens =
            store->replica() != nullptr ? store->replica()->visible_tokens() : nullptr;
        if (!store->visible || store->visible->tokens != tokens) {
            store->visible =
                std::make_shared<const VisibleStore>(entry->name, store->view(), std::move(tokens));
        }
        shown.push_back(store->visible);
    }
    std::ranges::sort(shown, {}, &VisibleStore::name);
    node_.view.tokens.set(shown_tokens_, std::move(shown));
}

// ---- the disk

void StoreSet::remove_deleted() {
    const fsm::Index snapshot_index = default_store().snapshots().last_index();
    for (auto next = deleted_.begin(); next != deleted_.end();) {
        const auto& [id, store] = *next;
        if (store ? store->deleted_at > snapshot_index || store->has_jobs()
                  : chores_ns_ < retry_removal_ns_) {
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
    const auto remove = [owner, &files = directory.files(), path,
                         removed](raft::SnapshotStore& /*of_default*/) {
        owner->reset();
        *removed = files.remove_tree(path);
    };
    const auto on_done = [this, id, path, removed] {
        if (!*removed) {
            spdlog::warn("can't delete {}: {}; retrying", path, removed->error().message());
            deleted_[id] = nullptr;
            retry_removal_ns_ = chores_ns_ + options_.snapshots.retry_ns;
        }
    };
    if (node_.runner.run(remove, on_done)) {
        node_.storage.release(id, raft::release_all);
    } else {
        deleted_[id] = std::move(*owner);
    }
}

// Each store watches its own log. Together they can still fill the memory, or keep old segments.
void StoreSet::shorten_logs() {
    if (running_.empty()) {
        return;
    }
    const raft::OldEntries old = node_.storage.old_entries();
    // Snapshots of all the data must not cost more than the log that they free.
    if (old.log_bytes > std::max(options_.log_disk_bytes_max, state_.used.data_bytes)) {
        for (const auto& [group, last_index] : old.last_index) {
            if (Replica* const replica = replica_of(group)) {
                replica->snapshots().release_log_until(last_index);
            }
        }
    }
    const std::size_t due_bytes = options_.snapshots.log_memory_bytes_max / 8 * 3;
    if (state_.used.log_bytes <= due_bytes) {
        return;
    }
    std::vector<std::pair<std::size_t, Replica*>> logs;  // what a snapshot would free
    std::size_t bytes = 0;
    for_each([&](Replica& replica) {
        if (!replica.snapshots().is_taking()) {
            bytes += logs.emplace_back(log_memory_bytes(replica.core().log(),
                                                        replica.snapshots().last_index(),
                                                        replica.core().handed_out_commit()),
                                       &replica)
                         .first;
        }
    });
    std::ranges::sort(logs, std::greater(),
                      [](const auto& each) { return std::pair(each.first, each.second->id()); });
    for (auto next = logs.begin(); next != logs.end() && bytes > due_bytes;
         bytes -= next++->first) {
        next->second->snapshots().release_log_until(next->second->core().handed_out_commit());
    }
}

// The log in memory has everything after the newest snapshot. Entries that the storage hasn't been
// given yet follow as usual.
std::vector<raft::GroupLog> StoreSet::logs() const {
    std::vector<raft::GroupLog> logs;
    const auto add_log = [&logs](const Replica& replica) {
        const raft::Log& log = replica.core().log();
        const raft::Index after = std::max(
            log.base().index, std::min(replica.snapshots().last_index(), log.stable_index()));
        raft::GroupLog& added = logs.emplace_back(replica.core().options().group,
                                                  replica.core().hard_state(), after + 1);
        for (raft::Index index = after + 1; index <= log.handed_out_index(); ++index) {
            added.entries.push_back(log.at(index));
        }
    };
    for_each(add_log);
    for (const auto& [id, store] : deleted_) {
        if (store && store->replica() != nullptr) {
            add_log(*store->replica());
        }
    }
    return logs;
}

}  // namespace cairn::server
