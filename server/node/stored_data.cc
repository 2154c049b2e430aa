#include "server/node/stored_data.h"

#include <algorithm>
#include <charconv>
#include <map>
#include <set>
#include <utility>

#include <spdlog/spdlog.h>

#include "fsm/catalog.h"
#include "server/store/snapshot/snapshot_service.h"
#include "server/store/snapshot/state_loader.h"

namespace cairn::server {

namespace {

using OpenResult = std::optional<OpenFailure>;

// A node that starts empty needs a majority of others to be added again.
constexpr std::ptrdiff_t other_members_min = 2;

OpenFailure open_failure(std::string reason, bool is_damage = false) {
    return {is_damage ? OpenFailure::Kind::damaged : OpenFailure::Kind::unusable,
            std::move(reason)};
}

std::string snapshots_of(const raft::DataDirectory& directory, fsm::StoreId store) {
    return raft::snapshot_directory_of(store == fsm::default_store_id
                                           ? directory.path()
                                           : store_directory_of(directory.path(), store));
}

OpenResult open_snapshots(const raft::DataDirectory& directory, raft::SnapshotOptions options,
                          fsm::StoreId store, StoreData& data) {
    options.cluster_id = directory.identity()->cluster_id;
    options.group = store;
    options.salt += store - fsm::default_store_id;
    raft::SnapshotFailure failure;
    data.snapshots = raft::SnapshotStore::open(directory.files(), snapshots_of(directory, store),
                                               options, failure);
    if (!data.snapshots) {
        return failure.error == raft::SnapshotError::foreign
                   ? OpenFailure{OpenFailure::Kind::foreign, failure.detail}
                   : open_failure(failure.detail);
    }
    if (data.snapshots->is_newest_damaged()) {
        return open_failure(data.snapshots->damaged().back().detail, true);
    }
    return std::nullopt;
}

OpenResult load_newest_snapshot(const raft::DataDirectory& directory, fsm::StoreId store,
                                StoreData& data) {
    if (data.snapshots->latest() == nullptr) {
        return std::nullopt;
    }
    fsm::LoadFailure failure;
    std::optional<fsm::StateMachine> state = load_state_machine(*data.snapshots, failure);
    if (!state) {
        return open_failure("can't load the newest snapshot in " + snapshots_of(directory, store) +
                                ": " + failure.text,
                            !failure.is_newer);
    }
    data.state = std::move(*state);
    return std::nullopt;
}

// Empty on a node that joined: the leader sends it the configuration.
raft::Configuration founding_configuration(const raft::Identity& identity) {
    raft::Configuration configuration;
    if (identity.joined) {
        return configuration;
    }
    for (const auto& [id, address] : identity.founders) {
        configuration.voters.push_back(id);
        configuration.details.push_back({id, address, 0, false});
    }
    return configuration;
}

OpenResult restore_log(const raft::DataDirectory& directory, fsm::StoreId store,
                       raft::WalGroupState recovered, StoreData& data) {
    const bool is_default = store == fsm::default_store_id;
    raft::LogPosition base;
    raft::Configuration configuration =
        is_default ? founding_configuration(*directory.identity()) : raft::Configuration();
    if (const raft::SnapshotFile* latest = data.snapshots->latest()) {
        base = {latest->meta.last_included_index, latest->meta.last_included_term,
                latest->meta.last_included_stamp_ns};
        configuration = latest->meta.configuration;
    }
    raft::RecoveryFailure failure;
    std::optional<raft::RecoveredLog> log =
        raft::recover_log(base, configuration, std::move(recovered), failure,
                          is_default ? directory.identity()->committed : raft::CommittedEntry());
    if (!log) {
        const std::string path =
            is_default ? directory.path() : store_directory_of(directory.path(), store);
        return open_failure(path + ": " + failure.text, failure.is_damage);
    }
    data.log = std::move(*log);
    return std::nullopt;
}

// The stores besides the default one. Only that one's snapshot tells which of them were deleted,
// so what is wrong with a store counts only once that is loaded.
class OtherStores {
 public:
    OtherStores(const raft::DataDirectory& directory, StoredData& data)
        : directory_(directory), data_(data) {}

    // Also deletes the uploads of the last run.
    OpenResult open(const raft::SnapshotOptions& options, raft::WalOptions& log_options) {
        const std::string path = raft::stores_directory_of(directory_.path());
        const raft::IoResult<std::vector<std::string>> names = directory_.files().list(path);
        if (!names) {
            return raft::is_missing(names.error())
                       ? OpenResult()
                       : open_failure(path + ": " + names.error().message());
        }
        for (const std::string& name : *names) {
            fsm::StoreId id = 0;
            std::from_chars(name.data(), name.data() + name.size(), id);
            if (id > fsm::default_store_id && name == std::to_string(id)) {
                StoreData& store = data_.stores[id];
                failures_[id] = open_snapshots(directory_, options, id, store);
                if (store.snapshots && store.snapshots->latest() != nullptr) {
                    log_options.snapshot_index[id] =
                        store.snapshots->latest()->meta.last_included_index;
                }
            } else if (name.starts_with("upload-") &&
                       !directory_.files().remove(path + "/" + name)) {
                spdlog::warn("can't delete {}/{}", path, name);
            }
        }
        return std::nullopt;
    }

    OpenResult load(std::map<raft::GroupId, raft::WalGroupState>& recovered) {
        for (const auto& [id, group] : recovered) {
            if (id != fsm::default_store_id && !failures_.contains(id)) {
                failures_[id] =
                    open_failure(store_directory_of(directory_.path(), id) + ": missing", true);
            }
        }
        for (auto& [id, failure] : failures_) {
            if (id <= data_.state.applied_index() && data_.state.catalog()->find(id) == nullptr) {
                data_.deleted_stores.push_back(id);
                data_.stores.erase(id);
                continue;
            }
            StoreData& store = data_.stores[id];
            failure = failure ? failure : load_newest_snapshot(directory_, id, store);
            failure =
                failure ? failure : restore_log(directory_, id, std::move(recovered[id]), store);
            if (failure) {
                return failure;
            }
        }
        return std::nullopt;
    }

 private:
    const raft::DataDirectory& directory_;
    StoredData& data_;
    std::map<fsm::StoreId, OpenResult> failures_;
};

}  // namespace

std::string store_directory_of(const std::string& path, fsm::StoreId store) {
    return raft::stores_directory_of(path) + "/" + std::to_string(store);
}

std::optional<OpenFailure> open_stored_data(raft::DataDirectory& directory,
                                            const StorageOptions& options, StoredData& data) {
    if (const raft::IoResult<bool> lost = directory.is_log_gone(); !lost || *lost) {
        return open_failure(directory.wal_directory() + ": " +
                                (lost ? "the log is missing" : lost.error().message()),
                            lost.has_value());
    }
    if (OpenResult failure =
            open_snapshots(directory, options.snapshots, fsm::default_store_id, data)) {
        return failure;
    }
    raft::WalOptions log_options = options.wal;
    log_options.cluster_id = directory.identity()->cluster_id;
    log_options.node_id = directory.identity()->node_id;
    if (const raft::SnapshotFile* latest = data.snapshots->latest()) {
        log_options.snapshot_index[fsm::default_store_id] = latest->meta.last_included_index;
    }
    OtherStores others(directory, data);
    if (OpenResult failure = others.open(options.snapshots, log_options)) {
        return failure;
    }
    // Both take long. The state stays on this thread, whose memory pool later replaces its values.
    std::map<raft::GroupId, raft::WalGroupState> recovered;
    raft::WalOpenFailure log_failure;
    auto opened = std::async(options.log_reading, [&] {
        return raft::Wal::open(directory.files(), directory.wal_directory(), log_options, recovered,
                               log_failure);
    });
    if (OpenResult failure = load_newest_snapshot(directory, fsm::default_store_id, data)) {
        return failure;
    }
    data.wal = opened.get();
    if (!data.wal) {
        return log_failure.error == raft::WalOpenError::foreign
                   ? OpenFailure{OpenFailure::Kind::foreign, log_failure.detail}
                   : open_failure(log_failure.detail,
                                  log_failure.error == raft::WalOpenError::corruption);
    }
    if (OpenResult failure = restore_log(directory, fsm::default_store_id,
                                         std::move(recovered[fsm::default_store_id]), data)) {
        return failure;
    }
    if (OpenResult failure = others.load(recovered)) {
        return failure;
    }
    const std::string error = directory.note_log();
    return error.empty() ? OpenResult() : open_failure(error);
}

std::optional<OpenFailure> open_or_start_afresh(raft::DataDirectory& directory,
                                                const StorageOptions& options, StoredData& data) {
    OpenResult failure = open_stored_data(directory, options, data);
    const raft::Identity& identity = *directory.identity();
    const auto others = std::ranges::count_if(
        identity.members, [&](const auto& member) { return member.first != identity.node_id; });
    if (!failure || failure->kind != OpenFailure::Kind::damaged || others < other_members_min) {
        return failure;
    }
    spdlog::error("{}", failure->reason);
    data = {};
    data.was_damaged = true;
    if (const std::string error = directory.start_afresh(options.next_disk_id); !error.empty()) {
        return open_failure(error);
    }
    spdlog::error(
        "moved the corrupt data to {}/damaged-N; this node starts empty and has no vote until the "
        "cluster has added it again and it has caught up",
        directory.path());
    return open_stored_data(directory, options, data);
}

}  // namespace cairn::server
