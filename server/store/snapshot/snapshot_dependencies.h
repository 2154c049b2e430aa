// What the procedures of this folder get from their replica, on the Raft thread.
// It must outlive the objects that it is passed to.
#pragma once

#include <functional>
#include <memory>

#include "raft/disk/snapshot_store.h"
#include "raft/disk/wal_entry_reader.h"
#include "server/store/job_runner.h"
#include "server/store/procedure.h"

namespace cairn::server {

struct SnapshotDependencies {
    Procedures& procedures;
    JobRunner runner;                            // the snapshot thread
    std::shared_ptr<raft::SnapshotStore> files;  // only jobs on that thread use the files
    std::function<void()> request_turn;
    std::shared_ptr<raft::WalEntryReader> log = {};  // see NodeState::log_reader
    // A job calls this after it has freed much memory and before it allocates as much again.
    std::function<void()> release_free_memory = [] {};
};

}  // namespace cairn::server
