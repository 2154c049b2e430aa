// The records of one append to the log: makes them from its parts, and writes them to a segment
// without copying their payloads. Used by the log, on its thread.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string_view>
#include <vector>

#include "raft/disk/file_system.h"
#include "raft/disk/wal.h"
#include "raft/disk/wal_format.h"
#include "raft/disk/wal_recovery.h"

namespace cairn::raft {

struct WalPendingRecord {
    WalRecordHeader header;
    std::string_view payload;
};

// The records point into `parts`. An entry may skip only indexes below `released`. Fails for any
// other gap in a group's log, and for an entry that is too large.
IoResult<std::vector<WalPendingRecord>> collect_records(std::span<const WalAppend> parts,
                                                        const WalState& log,
                                                        const std::map<GroupId, Index>& released,
                                                        std::uint64_t record_bytes_max);
// The records that begin a segment: the hard states of all groups.
std::vector<WalPendingRecord> segment_head(const WalState& log, bool has_next_indexes);

// The size of the records in a segment.
std::uint64_t bytes_of(std::span<const WalPendingRecord> records);
// How many of the records, from the first on, `bytes` hold.
std::size_t fitting_records(std::span<const WalPendingRecord> records, std::uint64_t bytes);

// Writes `head` and then `records`, which must not both be empty, as the next append of `log`.
// Doesn't sync. After an error, any part of the append may be in the file.
IoResult<void> write_records(const WalState& log, std::span<const WalPendingRecord> head,
                             std::span<const WalPendingRecord> records);
IoResult<void> write_zeros(File& file, std::uint64_t offset, std::uint64_t bytes);

}  // namespace cairn::raft
