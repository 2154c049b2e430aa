#include "server/node/cluster_metadata.h"

#include <algorithm>

#include "server/base/duration.h"
#include "server/node/store_set.h"
#include "server/node/stored_data.h"

namespace cairn::server {

fsm::StoreId ClusterMetadata::group() {
    return fsm::default_store_id;
}

fsm::StoreId ClusterMetadata::store_of(const v1::PeerNote& note) {
    return note.store() == 0 ? group() : note.store();
}

StoreSetup ClusterMetadata::setup_of(fsm::StoreId store, const raft::CoreOptions& core,
                                     const NodeOptions& options, NodeView& view) {
    StoreSetup setup{{std::shared_ptr<void>(), &view}, core, options.of_replica()};
    setup.core.group = store;
    setup.replica.hand_over_pause_ns = options.disk.stall_ns;
    if (options.disk.directory != nullptr) {
        setup.replica.disk_history.archive.file.directory =
            store_directory_of(options.disk.directory->path(), store) + "/history";
    }
    if (store == group()) {
        view.node = core.id;
        view.cluster_id = options.cluster_id;
        return setup;
    }
    raft::Random random(options.random_seed + store);
    setup.view = std::make_shared<StoreView>();
    setup.view->id = setup.note_store = store;
    setup.view->node = core.id;
    setup.view->cluster_id = raft::Random(options.cluster_id + store).next();
    setup.core.shares_heartbeat = true;
    setup.core.random_seed = random.next();
    setup.replica.random_seed = random.next();
    setup.replica.lineage = {.founding_id = random.next() | 1U};
    setup.replica.operator_token.reset();
    setup.replica.needs_tokens = false;
    setup.replica.accepts_plain_peers = false;
    setup.replica.disk_history.idle_interval_ns = 10 * ns_per_s;
    return setup;
}

ClusterMetadata::ClusterMetadata(const StoreSet& stores)
    : replica_(*stores.replica_of(group())),
      entry_{.id = group(), .name = std::string(fsm::default_store_name)} {}

fsm::Limits ClusterMetadata::limits_of(const fsm::StoreEntry& store) const {
    fsm::Limits own = limits();
    own.data_bytes_max =
        std::min(own.data_bytes_max, store.max_bytes == 0 ? fsm::Limits::none : store.max_bytes);
    return own;
}

std::vector<const fsm::StoreEntry*> ClusterMetadata::published() const {
    std::vector<const fsm::StoreEntry*> all{&entry_};
    for (const auto& [id, store] : catalog()->stores()) {
        if (store.is_published()) {
            all.push_back(&store);
        }
    }
    return all;
}

BackupAge ClusterMetadata::backup_age(fsm::StoreId store, std::int64_t own_utc_ns) const {
    const std::optional<std::int64_t> saved_ns = catalog()->backup_time_ns(store);
    if (!saved_ns) {
        return {.is_known = replica_.has_caught_up()};
    }
    const std::int64_t cluster_ns = replica_.reads().now_utc_ns();
    // A time that a wrong clock has put into the future must not count as fresh.
    return {true, std::abs((cluster_ns != 0 ? cluster_ns : own_utc_ns) - *saved_ns) / ns_per_s};
}

const fsm::StoreEntry* ClusterMetadata::find(fsm::StoreId store) const {
    return store == entry_.id ? &entry_ : catalog()->find(store);
}

bool ClusterMetadata::propose(const v1::StoreCommand& command, std::int64_t steady_ns) {
    v1::Command whole;
    *whole.mutable_store() = command;
    replica_.request_turn();
    return replica_.writes().propose_internal(whole.SerializeAsString(), steady_ns);
}

}  // namespace cairn::server
