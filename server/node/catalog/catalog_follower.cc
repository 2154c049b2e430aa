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

CatalogFollower::CatalogFollower(const NodeContext& node)
    : node_(node), random_(node.options.random_seed + 1) {
    for (const HostedStore* const store : node.stores.running()) {
        if (node.metadata.find(store->id()) == nullptr) {  // its creation is still to be applied
            store->replica()->set_name(std::to_string(store->id()));
            store->replica()->follow_version(node.metadata.version());
        }
    }
    turn();
}

void CatalogFollower::turn() {
    // A snapshot can skip both the creation and the deletion of a store that this node has.
    const bool passes_loaded =
        index_ < node_.stores.all().rbegin()->first && node_.metadata.index() > index_;
    index_ = node_.metadata.index();
    if (!node_.stores.take_change() && !passes_loaded && node_.metadata.catalog() == catalog_ &&
        node_.metadata.limits() == limits_ && node_.metadata.version() == version_) {
        if (node_.stores.has_access_changed()) {
            show();
        }
        return;
    }
    catalog_ = node_.metadata.catalog();
    limits_ = node_.metadata.limits();
    if (std::exchange(version_, node_.metadata.version()) != version_) {
        node_.transport.set_cluster_version(std::max(version_, fsm::oldest_served_version));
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
    for (auto next = node_.stores.all().begin(); next != node_.stores.all().end();) {
        if (HostedStore& store = *next++->second; node_.metadata.was_deleted(store.id())) {
            const Replica* const replica = store.replica();
            const bool is_behind =
                replica != nullptr && replica->core().log().last_index() != 0 &&
                (!replica->has_caught_up() || replica->core().leader_id() == 0 ||
                 replica->core().has_more_committed() || node_.metadata.snapshot_index() >= index_);
            node_.state.may_have_missed_forget = node_.state.may_have_missed_forget || is_behind;
            node_.stores.close(store, index_);
            // A snapshot costs as much as the data of `default`, so a tombstone records the
            // deletion instead when that store is large.
            constexpr std::size_t tombstones_max = 1000;
            if (node_.metadata.state_bytes() <= node_.options.snapshots.slice_bytes ||
                node_.stores.tombstones().size() > tombstones_max) {
                node_.metadata.take_snapshot();
            }
        }
    }
}

void CatalogFollower::open_missing() {
    has_missing_ = false;
    const raft::DataDirectory* const directory = node_.options.disk.directory;
    for (const auto& [id, entry] : catalog_->stores()) {
        if (directory == nullptr || node_.stores.replica_of(id) != nullptr ||
            node_.stores.tombstones().contains(id)) {
            continue;
        }
        HostedStore& store =
            node_.stores.all().contains(id) ? *node_.stores.find(id) : node_.stores.add(id);
        if (store.snapshots() && entry.founder != node_.metadata.self()) {
            node_.stores.start(store, {}, {});
            continue;
        }
        has_missing_ = true;
        raft::SnapshotOptions files = node_.options.snapshot_files;
        files.cluster_id = node_.options.cluster_id;
        files.group = id;
        files.salt = random_.next();
        store.open_snapshots(directory->files(),
                             raft::snapshot_directory_of(store_directory_of(directory->path(), id)),
                             files);
    }
}

void CatalogFollower::configure() {
    node_.state.data_bytes_max =
        catalog_->stores().empty() ? fsm::Limits::none : limits_.data_bytes_max;
    node_.state.store_count = catalog_->stores().size() + 1;
    for (const auto& [id, entry] : catalog_->stores()) {
        if (Replica* const replica = node_.stores.replica_of(id)) {
            replica->set_name(entry.name);
            replica->set_limits(node_.metadata.limits_of(entry));
            replica->follow_version(version_);
        }
    }
}

void CatalogFollower::show() {
    certificates_.follow(catalog_);
    std::vector<std::shared_ptr<const VisibleStore>> shown;
    for (const auto& [id, store] : node_.stores.all()) {
        const fsm::StoreEntry* const entry = node_.metadata.find(id);
        if (entry == nullptr || !entry->is_published()) {
            continue;
        }
        update_visible(*store, entry->name, certificates_);
        shown.push_back(store->visible);
    }
    std::ranges::sort(shown, {}, &VisibleStore::name);
    if (const auto old = node_.view.tokens.state();
        shown != old->stores || certificates_.known() != old->certificates) {
        node_.view.tokens.set(node_.metadata.tokens().visible(), std::move(shown),
                              certificates_.known());
    }
}

}  // namespace cairn::server
