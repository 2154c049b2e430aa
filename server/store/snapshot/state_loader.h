// Reads the state machine from a snapshot file.
//
// For one thread at a time; blocks. It works in steps, so that other jobs of that thread go on.
#pragma once

#include <cstdint>
#include <optional>

#include "fsm/snapshot/snapshot.h"
#include "raft/disk/snapshot_store.h"

namespace cairn::server {

class StateLoader {
 public:
    // `reader` outlives the loader.
    explicit StateLoader(raft::SnapshotReader& reader) : reader_(reader) {}

    // Reads the next few megabytes. Returns whether there is more to read.
    bool step();
    // fsm::Usage::bytes of what has been read.
    std::uint64_t data_bytes() const { return loader_.data_bytes(); }
    // After the last step, once. None, and why, if the file is damaged or too new.
    std::optional<fsm::StateMachine> finish(fsm::LoadFailure& failure);

 private:
    raft::SnapshotReader& reader_;
    fsm::SnapshotLoader loader_;
    std::uint64_t offset_ = 0;
    std::string error_;  // of the file
};

// All steps at once. The first reads the newest snapshot.
std::optional<fsm::StateMachine> load_state_machine(raft::SnapshotStore& store,
                                                    fsm::LoadFailure& failure);
std::optional<fsm::StateMachine> load_state_machine(raft::SnapshotReader& reader,
                                                    fsm::LoadFailure& failure);

// Why a file could not be read; empty if it was.
std::string error_text(const raft::IoResult<void>& read, const raft::SnapshotReader& reader);

// Returns the name of the store if the file has it only in the encoding for old clients
// (fsm/legacy_encoding.h), and otherwise an empty string.
std::string legacy_store_name(const raft::SnapshotMeta& meta);

}  // namespace cairn::server
