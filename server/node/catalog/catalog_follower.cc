#include "server/node/catalog/catalog_follower.h"

#include <algorithm>

namespace cairn::server {

namespace {

void update_visible(HostedStore& store, const std::string& name, CertificateNames& certificates) {
    const Replica* const replica = store.replica();
    fsm::SharedTokens tokens = replica != nullptr ? replica->tokens().visible() : nullptr;
    const bool is_suspended = replica != nullptr && replica->summary().is_suspended();
    if (!store.visible || store.visible->tokens != tokens ||
        store.visible->is_suspended != is_suspended) {
        if (tokens) {
            certificates.add(*tokens);
        }
        store.visible = std::make_shared<const VisibleStore>(name, store.view(), std::move(tokens),
                                                             is_suspended);
    }
}

}  // namespace

CatalogFollower::CatalogFollower(StoreSet& stores, ClusterMetadata& metadata,
                                 const NodeOptions& options, const NodeSurroundings& node,
                                 NodeState& state)
    : stores_(stores),
      metadata_(metadata),
      options_(options),
      node_(node),
      state_(state),
      random_(options.random_seed + 1) {
    for (const HostedStore* const store : stores.running()) {
        if (metadata.find(store->id()) == nullptr) {  // its creation is still to be applied
            store->replica()->set_name(std::to_string(store->id()));
            store->replica()->follow_version(metadata.version());
        }
    }
    turn();
}

void CatalogFollower::turn() {
    // A snapshot can skip both the creation and the deletion of a store that this node has.
    const bool passes_loaded = index_ < stores_.all().rbegin()->first && metadata_.index() > index_;
    index_ = metadata_.index();
    if (!stores_.take_change() && !passes_loaded && metadata_.catalog() == catalog_ &&
        metadata_.limits() == limits_ && metadata_.version() == version_) {
        return show_access_changes();
    }
    catalog_ = metadata_.catalog();
    limits_ = metadata_.limits();
    if (std::exchange(version_, metadata_.version()) != version_) {
        node_.transport.set_cluster_version(version_);
    }
    close_deleted();
    open_missing();
    configure();
    show();
}

void CatalogFollower::tick() {
    certificates_.tick();
    if (has_missing_) {
        open_missing();
    }
}

void CatalogFollower::close_deleted() {
    for (auto next = stores_.all().begin(); next != stores_.all().end();) {
        if (HostedStore& store = *next++->second; metadata_.was_deleted(store.id())) {
            const Replica* const replica = store.replica();
            const bool is_behind =
                replica != nullptr && replica->core().log().last_index() != 0 &&
                (!replica->has_caught_up() || replica->core().leader_id() == 0 ||
                 replica->core().has_more_committed() || metadata_.snapshot_index() >= index_);
            state_.may_have_missed_forget = state_.may_have_missed_forget || is_behind;
            stores_.close(store, index_);
            // A snapshot costs as much as the data of `default`, so a tombstone records the
            // deletion instead when that store is large.
            constexpr std::size_t tombstones_max = 1000;
            if (version_ < fsm::tombstones_version ||
                metadata_.state_bytes() <= options_.snapshots.slice_bytes ||
                stores_.tombstones().size() > tombstones_max) {
                metadata_.take_snapshot();
            }
        }
    }
}

void CatalogFollower::open_missing() {
    has_missing_ = false;
    const raft::DataDirectory* const directory = options_.disk.directory;
    for (const auto& [id, entry] : catalog_->stores()) {
        if (directory == nullptr || stores_.replica_of(id) != nullptr ||
            stores_.tombstones().contains(id)) {
            continue;
        }
        HostedStore& store = stores_.all().contains(id) ? *stores_.find(id) : stores_.add(id);
        if (store.snapshots() && entry.founder != metadata_.self()) {
            stores_.start(store, {}, {});
            continue;
        }
        has_missing_ = true;
        raft::SnapshotOptions files = options_.snapshot_files;
        files.cluster_id = options_.cluster_id;
        files.group = id;
        files.salt = random_.next();
        store.open_snapshots(directory->files(),
                             raft::snapshot_directory_of(store_directory_of(directory->path(), id)),
                             files);
    }
}

void CatalogFollower::configure() {
    state_.data_bytes_max = catalog_->stores().empty() ? fsm::Limits::none : limits_.data_bytes_max;
    for (const auto& [id, entry] : catalog_->stores()) {
        if (Replica* const replica = stores_.replica_of(id)) {
            replica->set_name(entry.name);
            replica->set_limits(metadata_.limits_of(entry));
            replica->follow_version(version_);
        }
    }
}

void CatalogFollower::show() {
    certificates_.add(catalog_->certificates());
    std::vector<std::shared_ptr<const VisibleStore>> shown;
    for (const auto& [id, store] : stores_.all()) {
        const fsm::StoreEntry* const entry = metadata_.find(id);
        if (entry == nullptr || !entry->is_published()) {
            continue;
        }
        update_visible(*store, entry->name, certificates_);
        shown.push_back(store->visible);
    }
    std::ranges::sort(shown, {}, &VisibleStore::name);
    if (const auto old = node_.view.tokens.state();
        shown != old->stores || certificates_.known() != old->certificates) {
        node_.view.tokens.set(metadata_.tokens().visible(), std::move(shown),
                              certificates_.known());
    }
}

void CatalogFollower::show_access_changes() {
    if (stores_.access_changes().empty()) {
        return;
    }
    std::vector<std::shared_ptr<const VisibleStore>> shown = node_.view.tokens.state()->stores;
    for (HostedStore* const store : stores_.access_changes()) {
        const auto found =
            std::ranges::lower_bound(shown, store->visible->name, {}, &VisibleStore::name);
        RAFT_ASSERT(found != shown.end() && *found == store->visible);
        update_visible(*store, (*found)->name, certificates_);
        *found = store->visible;
    }
    node_.view.tokens.set(metadata_.tokens().visible(), std::move(shown), certificates_.known());
}

}  // namespace cairn::server
