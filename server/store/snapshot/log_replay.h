// Applies the entries between a snapshot and the last checkpoint (checkpointer.h), for a start and
// for the offline tools. It reads them from the disk in small parts, and blocks.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "fsm/state_machine.h"
#include "raft/disk/recovered_log.h"
#include "raft/disk/wal_entry_reader.h"

namespace cairn::server {

// Returns the entry's replay cost: the bytes of a snapshot that take about as long to load.
inline std::uint64_t replay_bytes_of(const raft::Entry& entry, std::size_t event_count) {
    constexpr std::uint64_t bytes_per_change = 512;
    return entry.payload.size() + bytes_per_change * std::max<std::size_t>(event_count, 1);
}

// The first four members describe the snapshot, and recover() advances them to the checkpoint.
struct LogReplay {
    // Works like raft::recover_log(). After a failure, the state is unusable.
    std::optional<raft::RecoveredLog> recover(raft::WalEntryReader& reader, raft::WalGroupState log,
                                              raft::RecoveryFailure& failure,
                                              const raft::CommittedEntry& committed = {});

    raft::GroupId group = 0;
    fsm::StateMachine& state;
    raft::LogPosition position;
    raft::Configuration configuration;
    std::uint64_t replay_bytes = 0;  // the sum of replay_bytes_of() for the applied entries
};

}  // namespace cairn::server
