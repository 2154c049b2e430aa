// Writes the records of one append to a segment, through a buffer of a fixed size. Used by the log,
// on its thread.
#pragma once

#include <cstdint>
#include <span>
#include <string>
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
    void add(const WalState& log, const WalPendingRecord& record, bool is_last);
    void end_run();
    IoResult<void> flush(File& file);

    // Headers, padding and small payloads. It never moves, because parts_ points into it.
    std::string block_;
    std::size_t run_start_ = 0;            // block_ from here on isn't in parts_ yet
    std::vector<std::string_view> parts_;  // runs of block_, and large payloads
    std::uint64_t parts_offset_ = 0;       // in the file
    std::uint64_t record_offset_ = 0;      // of the next record
};

}  // namespace cairn::raft
