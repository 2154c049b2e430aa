#include "server/node/stored_data.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include <spdlog/spdlog.h>

#include "server/node/cluster_metadata.h"
#include "server/store/snapshot/state_loader.h"

namespace cairn::server {

namespace {

using OpenResult = std::optional<Error>;

Error open_failure(std::string reason, bool is_damage = false) {
    return {is_damage ? Error::Kind::damaged : Error::Kind::unavailable, std::move(reason)};
}

std::string snapshots_of(const raft::DataDirectory& directory, fsm::StoreId store) {
    return raft::snapshot_directory_of(store_directory_of(directory.path(), store));
}

OpenResult open_snapshots(const raft::DataDirectory& directory, raft::SnapshotOptions options,
                          fsm::StoreId store, StoreData& data) {
    options.cluster_id = directory.identity()->cluster_id;
    options.group = store;
    options.salt += store;
    raft::SnapshotFailure failure;
    data.snapshots = raft::SnapshotStore::open(directory.files(), snapshots_of(directory, store),
                                               options, failure);
    if (!data.snapshots) {
        return failure.error == raft::SnapshotError::foreign ? Error::invalid(failure.detail)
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
    Expected<fsm::StateMachine> state = load_state_machine(*data.snapshots);
    if (!state) {
        return open_failure("can't load the newest snapshot in " + snapshots_of(directory, store) +
                                ": " + state.error().text,
                            state.error().kind != Error::Kind::refused);
    }
    data.state = std::move(*state);
    return std::nullopt;
}

// A snapshot that can't be read counts as damaged, and the node then gives up the data. The error
// may pass, so only the second attempt decides that.
template <class Read>
OpenResult confirm_damage(const Read& read) {
    OpenResult first = read();
    if (!first || first->kind != Error::Kind::damaged) {
        return first;
    }
    OpenResult second = read();
    if (!second) {
        spdlog::warn("{}; the second attempt succeeded, but check the disk", first->text);
    }
    return second;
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

// `configuration` counts if there is no snapshot.
OpenResult restore_log(const raft::DataDirectory& directory, fsm::StoreId store,
                       raft::Configuration configuration, raft::WalGroupState recovered,
                       StoreData& data) {
    const auto& committed = directory.identity()->committed;
    raft::LogPosition base;
    if (const raft::SnapshotFile* latest = data.snapshots->latest()) {
        base = {latest->meta.last_included_index, latest->meta.last_included_term,
                latest->meta.last_included_stamp_ns};
        configuration = latest->meta.configuration;
    }
    raft::RecoveryFailure failure;
    std::optional<raft::RecoveredLog> log =
        raft::recover_log(base, configuration, std::move(recovered), failure,
                          committed.contains(store) ? committed.at(store) : raft::CommittedEntry());
    if (!log) {
        return open_failure(store_directory_of(directory.path(), store) + ": " + failure.text,
                            failure.is_damage);
    }
    data.log = std::move(*log);
    return std::nullopt;
}

// Where the store's log ended, or a later place if the files no longer tell.
raft::LogEnd end_of_log(const raft::WalGroupState& log, const raft::SnapshotStore& snapshots) {
    raft::LogEnd end;
    if (const raft::SnapshotFile* const latest = snapshots.latest()) {
        end = {latest->meta.last_included_term, latest->meta.last_included_index};
    }
    for (const raft::DamagedSnapshot& each : snapshots.damaged()) {
        end = std::max(end, {each.id.term, each.id.index});
    }
    if (!log.entries.empty()) {
        return std::max(end, {log.entries.back().term, log.entries.back().index});
    }
    return log.next_index > end.index + 1
               ? raft::LogEnd{std::max(log.hard_state.term, end.term), log.next_index - 1}
               : end;
}

// Opens all stores. Only the catalog tells which of them were deleted, so what is wrong with a
// store counts only once that is loaded.
class Opener {
 public:
    Opener(raft::DataDirectory& directory, const StorageOptions& options, StoredData& data)
        : directory_(directory), options_(options), data_(data) {}

    OpenResult run() {
        OpenResult failure = open_folder(ClusterMetadata::group());
        failure = failure ? failure : open_folders();
        failure = failure ? failure : load_log_and_metadata();
        for (auto next = failures_.begin(); !failure && next != failures_.end(); ++next) {
            failure = load_store(next->first, next->second);
        }
        if (failure) {
            return failure;
        }
        data_.tombstones = directory_.identity()->tombstones;
        // A repair replaces the files that tell where a log ended, so that is saved first.
        std::string error =
            directory_.note_logs(directory_.identity()->committed, lost_, data_.tombstones);
        error = error.empty() ? directory_.note_log() : error;
        return error.empty() ? OpenResult() : open_failure(error);
    }

 private:
    OpenResult open_folder(fsm::StoreId id) {
        return confirm_damage(
            [&] { return open_snapshots(directory_, options_.snapshots, id, data_.stores[id]); });
    }

    OpenResult load_snapshot(fsm::StoreId id) {
        return confirm_damage(
            [&] { return load_newest_snapshot(directory_, id, data_.stores[id]); });
    }

    // Also deletes the uploads of the last run.
    OpenResult open_folders() {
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
            if (id != 0 && name == std::to_string(id) && !data_.stores.contains(id)) {
                failures_[id] = open_folder(id);
            } else if (name.starts_with("upload-") &&
                       !directory_.files().remove(path + "/" + name)) {
                spdlog::warn("can't delete {}/{}", path, name);
            }
        }
        return std::nullopt;
    }

    OpenResult load_log_and_metadata() {
        raft::WalOptions options = options_.wal;
        options.cluster_id = directory_.identity()->cluster_id;
        options.node_id = directory_.identity()->node_id;
        for (const auto& [id, store] : data_.stores) {
            if (store.snapshots && store.snapshots->latest() != nullptr) {
                options.snapshot_index[id] = store.snapshots->latest()->meta.last_included_index;
            }
        }
        // A deleted or damaged store has no snapshot that bounds its part of the log.
        options.is_skipped = [this](raft::GroupId group) {
            const auto failure = failures_.find(group);
            return group != ClusterMetadata::group() &&
                   (failure == failures_.end() || failure->second ||
                    data_.stores.at(group).snapshots->latest() == nullptr ||
                    directory_.identity()->tombstones.contains(group));
        };
        data_.reader =
            std::make_unique<raft::WalEntryReader>(directory_.files(), directory_.wal_directory());
        options.on_segment = [this](const raft::WalReader& log) { data_.reader->add_segment(log); };
        // Both take long. The state stays on this thread, whose memory pool later replaces its
        // values.
        raft::WalOpenFailure failure;
        auto opened = std::async(options_.log_reading, [&] {
            return raft::Wal::open(directory_.files(), directory_.wal_directory(), options, logs_,
                                   failure);
        });
        const fsm::StoreId id = ClusterMetadata::group();
        if (OpenResult unloaded = load_snapshot(id)) {
            return unloaded;
        }
        data_.wal = opened.get();
        if (!data_.wal) {
            return failure.error == raft::WalOpenError::foreign
                       ? Error::invalid(failure.detail)
                       : open_failure(failure.detail,
                                      failure.error == raft::WalOpenError::corruption);
        }
        for (const auto& [group, log] : logs_) {
            if (!data_.stores.contains(group)) {  // its folder is missing
                failures_[group] = was_deleted(group) ? OpenResult() : open_folder(group);
            }
        }
        return restore_log(directory_, id, founding_configuration(*directory_.identity()),
                           std::move(logs_[id]), data_.stores[id]);
    }

    // A deletion that only the log has removes no files yet.
    bool was_deleted(fsm::StoreId id) const {
        const fsm::StateMachine& snapshot = data_.metadata().state;
        return directory_.identity()->tombstones.contains(id) ||
               (id <= snapshot.applied_index() && snapshot.catalog()->find(id) == nullptr);
    }

    OpenResult load_store(fsm::StoreId id, OpenResult failure) {
        if (was_deleted(id)) {
            data_.deleted_stores.push_back(id);
            data_.stores.erase(id);
            logs_.erase(id);
            return std::nullopt;
        }
        StoreData& store = data_.stores[id];
        if (!store.snapshots) {
            return failure;
        }
        const raft::HardState hard_state = logs_[id].hard_state;
        const raft::LogEnd end = end_of_log(logs_[id], *store.snapshots);
        failure = failure ? failure : load_snapshot(id);
        failure = failure ? failure : restore_log(directory_, id, {}, std::move(logs_[id]), store);
        if (failure && failure->kind != Error::Kind::damaged) {
            return failure;
        }
        if (failure) {
            // The leader's snapshot may be older than any of these.
            while (const raft::SnapshotFile* const latest = store.snapshots->latest()) {
                store.snapshots->mark_damaged(
                    {latest->meta.last_included_index, latest->meta.last_included_term},
                    failure->text);
            }
            store.state = {};
            store.log.start.hard_state = hard_state;
            store.damage = failure->text;
            lost_[id] = std::max(lost_[id], end);
        }
        store.log.start.lost_end = lost_.contains(id) ? lost_[id] : raft::LogEnd();
        // Only the snapshot may have had the newest term, in which the node then hasn't voted.
        if (store.log.start.hard_state.term < store.log.start.lost_end.term) {
            store.log.start.hard_state = {store.log.start.lost_end.term, 0};
        }
        return std::nullopt;
    }

    raft::DataDirectory& directory_;
    const StorageOptions& options_;
    StoredData& data_;
    std::map<raft::GroupId, raft::WalGroupState> logs_;
    std::map<raft::GroupId, raft::LogEnd> lost_ = directory_.identity()->lost;
    std::map<fsm::StoreId, OpenResult> failures_;  // has each store that is still to be loaded
};

}  // namespace

const StoreData& StoredData::metadata() const {
    return stores.at(ClusterMetadata::group());
}

std::string store_directory_of(const std::string& path, fsm::StoreId store) {
    return store == ClusterMetadata::group()
               ? path
               : raft::stores_directory_of(path) + "/" + std::to_string(store);
}

std::optional<Error> open_stored_data(raft::DataDirectory& directory, const StorageOptions& options,
                                      StoredData& data) {
    if (const raft::IoResult<bool> lost = directory.is_log_gone(); !lost || *lost) {
        return open_failure(directory.wal_directory() + ": " +
                                (lost ? "the log is missing" : lost.error().message()),
                            lost.has_value());
    }
    return Opener(directory, options, data).run();
}

std::optional<Error> open_or_start_afresh(raft::DataDirectory& directory,
                                          const StorageOptions& options, StoredData& data,
                                          Lifecycle& life) {
    OpenResult failure = open_stored_data(directory, options, data);
    if (!failure || failure->kind != Error::Kind::damaged ||
        life.on_damage(failure->text).action != LifeStep::Action::set_aside) {
        return failure;
    }
    spdlog::error("{}", failure->text);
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

raft::Configuration newest_configuration(const StoredData& data) {
    raft::Configuration newest = data.metadata().log.start.configuration;
    for (const raft::Entry& entry : data.metadata().log.start.entries) {
        if (entry.kind == raft::EntryKind::configuration) {
            // The entry was checked when it was read.
            (void)raft::decode_configuration(entry.payload.view(), newest);
        }
    }
    return newest;
}

}  // namespace cairn::server
