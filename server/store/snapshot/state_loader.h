// Reads the state machine from a snapshot file.
//
// For one thread at a time; blocks. It works in steps, so that other jobs of that thread go on.
#pragma once

#include <cstdint>
#include <string>

#include "fsm/snapshot/snapshot.h"
#include "raft/disk/snapshot_store.h"
#include "server/base/expected.h"

namespace cairn::server {

class StateLoader {
 public:
    // `reader` outlives the loader.
    explicit StateLoader(raft::SnapshotReader& reader) : reader_(reader) {}

    // Reads the next few megabytes. Returns whether there is more to read.
    bool step();
    // fsm::Usage::bytes of what has been read.
    std::uint64_t data_bytes() const { return loader_.data_bytes(); }
    // Call it once, after the last step. The error is Kind::refused if the file is intact, but only
    // a later release can read it.
    Expected<fsm::StateMachine> finish();

 private:
    raft::SnapshotReader& reader_;
    fsm::SnapshotLoader loader_;
    std::uint64_t offset_ = 0;
    Expected<> last_read_;
};

// These run all steps of a StateLoader. The one with a store reads its newest snapshot.
Expected<fsm::StateMachine> load_state_machine(raft::SnapshotStore& store);
Expected<fsm::StateMachine> load_state_machine(raft::SnapshotReader& reader);

// Adds the reader's description of the damage, if it has one, to the result of a read.
Expected<> with_damage(const raft::IoResult<void>& read, const raft::SnapshotReader& reader);

// Returns the name of the store if the file has it only in the encoding for old clients
// (fsm/legacy_encoding.h), and otherwise an empty string.
std::string legacy_store_name(const raft::SnapshotMeta& meta);

}  // namespace cairn::server
