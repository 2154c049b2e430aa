// Reads the log at startup and repairs its end. Used by Wal::open, on its thread.
//
// raft/disk/wal_reader.h reads and judges the segments. Only if all of them are sound does
// recover_wal() change anything: it makes the last complete append durable and removes unusable
// reserves. The log itself erases what follows that append. On corruption nothing is changed.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "raft/disk/file_system.h"
#include "raft/disk/wal.h"
#include "raft/disk/wal_format.h"

namespace cairn::raft {

struct WalSegmentContent {
    std::uint64_t number = 0;
    std::uint64_t segment_bytes = 0;
    std::uint32_t seed = 0;                               // its wal_record_seed
    std::uint64_t end_offset = wal_segment_header_bytes;  // after its last append
    std::map<GroupId, Index> last_index = {};  // largest index of a group's entries in it

    // Whether it has entries that aren't released.
    bool is_wanted(const std::map<GroupId, Index>& released) const;
};

// What is in the log's directory, so that a log can go on with it.
struct WalState {
    std::deque<WalSegmentContent> segments;  // oldest first; the last one is written to
    std::unique_ptr<File> file;              // of the last one; null: there is no segment
    std::uint64_t position = 0;              // where its next append goes
    std::uint64_t remains_end = 0;    // from position to here, it must be zeroed before that append
    bool ended = false;               // it takes no more appends
    bool has_append = false;          // it has at least one, which begins with hard states
    bool has_unsynced_names = false;  // the directory must be synced before the next change
    std::uint64_t next_sequence = 1;
    std::uint64_t epoch = 0;            // largest one ever used, also by reserves
    std::vector<std::string> reserves;  // names of usable ones
    std::uint64_t reserve_number = 0;   // largest one used
    std::map<GroupId, HardState> hard_states;
    std::map<GroupId, Index> next_index;  // after the newest entry

    // The size of the hard states with which a segment begins.
    std::uint64_t head_bytes() const { return hard_states.size() * wal_record_header_bytes; }
    // For records, in the last segment; room for end_of_segment always stays.
    std::uint64_t free_bytes() const;
    // A record was added to the last segment.
    void note(const WalRecordHeader& record);
    // No segment is needed for this group any more, and later ones don't get its term and vote.
    void forget(GroupId group);
    // `released`: the first index of each group that is still needed. `last_purged`: the number
    // of the newest segment that a purge deletes.
    OldEntries old_entries(const std::map<GroupId, Index>& released,
                           std::uint64_t last_purged) const;
};

// Reads and repairs the log in `directory`. Returns whether it succeeded, else fills `failure`.
bool recover_wal(FileSystem& files, const std::string& directory, const WalOptions& options,
                 WalState& state, std::map<GroupId, WalGroupState>& groups,
                 WalOpenFailure& failure);

}  // namespace cairn::raft
