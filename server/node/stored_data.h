// Reads what a node has on disk: its snapshots and its log. The replicas apply that log.
//
// Blocks the calling thread, before anything else uses the directory.
//
// A store whose snapshot is damaged starts empty, with its term and vote, and waits for a leader
// (raft::CoreStart::lost_end). The log and the cluster's metadata concern all stores. If they are
// damaged and other nodes have the data, too, everything is moved aside: the node starts empty and
// without a vote until the cluster has added it again (raft/disk/data_directory.h).
#pragma once

#include <cstdint>
#include <future>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "fsm/state_machine.h"
#include "raft/disk/data_directory.h"
#include "raft/disk/recovered_log.h"
#include "raft/disk/snapshot_store.h"
#include "raft/disk/wal.h"
#include "raft/disk/wal_entry_reader.h"
#include "server/base/expected.h"
#include "server/lifecycle/lifecycle.h"

namespace cairn::server {

struct StoreData {
    std::shared_ptr<raft::SnapshotStore> snapshots;
    fsm::StateMachine state;  // as the newest snapshot has it
    raft::RecoveredLog log;
    std::optional<std::string> damage = {};  // one line; none: its files are intact
};

struct StoredData {
    // The data of the group that has the cluster's members, tokens and catalog.
    const StoreData& metadata() const;

    std::unique_ptr<raft::Wal> wal;
    std::unique_ptr<raft::WalEntryReader> reader;  // for the entries in raft::CoreStart::stored
    std::map<fsm::StoreId, StoreData> stores;
    // These were deleted, but files or entries are left.
    std::vector<fsm::StoreId> deleted_stores;
    std::map<fsm::StoreId, fsm::Index> tombstones;  // see raft::Identity
    bool was_damaged = false;                       // all earlier data was moved aside
};

struct StorageOptions {
    // Their ids come from the directory.
    raft::WalOptions wal;
    raft::SnapshotOptions snapshots;
    std::uint64_t next_disk_id = 0;  // random; used if the data is moved aside
    // The log is read while the snapshot is loaded. `deferred` reads it on the calling thread.
    std::launch log_reading = std::launch::async;
};

// Returns the folder with the store's snapshots and history. `path` is the data directory.
std::string store_directory_of(const std::string& path, fsm::StoreId store);

// Opens the data as it is. The directory must have an identity. An error is `invalid` for the data
// of another node or cluster, and `unavailable` for an I/O error or a newer format.
std::optional<Error> open_stored_data(raft::DataDirectory& directory, const StorageOptions& options,
                                      StoredData& data);
// Works like open_stored_data(), but starts empty if the data is damaged and `life` decides so.
std::optional<Error> open_or_start_afresh(raft::DataDirectory& directory,
                                          const StorageOptions& options, StoredData& data,
                                          Lifecycle& life);

// Returns the last configuration in the metadata's log, committed or not.
raft::Configuration newest_configuration(const StoredData& data);

}  // namespace cairn::server
