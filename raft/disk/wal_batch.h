// Turns the parts of one append into records, and checks that each group's log stays without gaps.
// Used by the log, on its thread.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "raft/disk/wal.h"
#include "raft/disk/wal_record_writer.h"

namespace cairn::raft {

WalRecordHeader hard_state_record(GroupId group, const HardState& state);
// The size of the records in a segment.
std::uint64_t bytes_of(std::span<const WalPendingRecord> records);
// How many of the records, from the first on, `bytes` hold.
std::size_t fitting_records(std::span<const WalPendingRecord> records, std::uint64_t bytes);

class WalBatch {
 public:
    using Indexes = std::map<GroupId, Index>;

    explicit WalBatch(std::uint64_t record_bytes_max) : record_bytes_max_(record_bytes_max) {}

    // Replaces the records; they point into `parts`. `next_index` is where each log continues. An
    // entry may skip only indexes below `released`. Fails for a gap or an entry that is too large.
    IoResult<void> collect(std::span<const WalAppend> parts, const Indexes& next_index,
                           const Indexes& released);

    std::span<const WalPendingRecord> records() const { return records_; }

    // Keeps the memory for the next append, unless this one was large.
    void clear();

 private:
    void add_log_start(GroupId group, Index index);
    IoResult<void> add_entry(GroupId group, const Entry& entry, const Indexes& released);

    std::uint64_t record_bytes_max_;
    Indexes next_index_;  // each group's next index after `records_`
    std::vector<WalPendingRecord> records_;
};

}  // namespace cairn::raft
