// Writes the records of one append to a segment, without copying their payloads. Used by the log,
// on its thread.
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "raft/disk/file_system.h"
#include "raft/disk/wal_format.h"
#include "raft/disk/wal_recovery.h"

namespace cairn::raft {

struct WalPendingRecord {
    WalRecordHeader header;
    std::string_view payload;
};

IoResult<void> write_zeros(File& file, std::uint64_t offset, std::uint64_t bytes);

// The records that begin a segment: the hard states of all groups.
std::vector<WalPendingRecord> segment_head(const WalState& log, bool has_next_indexes);

class WalRecordWriter {
 public:
    // Writes `head` and then `records`, which must not both be empty, as the next append of `log`.
    // Doesn't sync. After an error, any part of the append may be in the file.
    IoResult<void> write(const WalState& log, std::span<const WalPendingRecord> head,
                         std::span<const WalPendingRecord> records);

 private:
    // These keep their memory from one append to the next.
    std::vector<std::array<char, wal_record_header_bytes>> headers_;
    std::vector<std::string_view> parts_;  // header, payload and padding of each record
};

}  // namespace cairn::raft
