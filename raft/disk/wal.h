// The write-ahead log: makes entries, terms and votes durable, for all groups of a node.
//
// Used by one thread at a time: the one that opens it, then the disk thread.
//
// The log is a directory of segments of a fixed size. They are filled with zeros ahead of use and
// recycled, so that an append overwrites existing blocks and its sync changes no file-system
// metadata. Only a record larger than a segment makes the next segments larger. The current term
// and vote are repeated at the start of every segment. An entry at index i replaces all entries of
// its group at i and above.
//
// Records have the number of their append() and say whether they end it. That distinguishes a torn
// tail from corruption: an append begins only after the previous one was synced, so a damaged
// record in the newest segment is a torn tail if all valid records after it belong to the same
// append. A torn tail is removed; corruption is reported, and nothing is changed.
//
// After a failed write or sync the log refuses everything, because the page cache may no longer
// match the disk, and the caller ends the process. A full disk is no such failure, in any function:
// failed() stays false, and the call may be retried. The log then erases what the failed append
// left and writes it anew; it never relies on a second sync of the same write. Where overwriting
// needs room (copy-on-write), an append deletes reserves to get it.
//
// Missing or corrupt files are no failure either: the log is damaged, and refuses appends until
// rewrite() has replaced it.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "raft/core/storage.h"
#include "raft/core/types.h"
#include "raft/disk/file_system.h"

namespace cairn::raft {

class WalReader;

struct WalOptions {
    std::uint64_t segment_bytes = 16U << 20;    // a multiple of 4096, at least 8192
    std::size_t reserves_max = 2;               // released segments that are kept for reuse
    std::uint64_t record_bytes_max = 8U << 20;  // less than 2 GiB
    std::uint64_t cluster_id = 0;               // a segment of another cluster or node is refused
    NodeId node_id = 0;
    bool sync = true;  // false: --unsafe-no-fsync
    // A random number that clients can't guess, so that they can't store values that look like
    // records.
    std::uint64_t salt = 0;
    // The last index in each group's snapshot. open() checks earlier entries but doesn't keep them.
    std::map<GroupId, Index> snapshot_index = {};
    // Optional. Says which groups can't use their entries, so that open() keeps no payload of them.
    std::function<bool(GroupId)> is_skipped = {};
    // Optional. open() calls it for each intact segment.
    std::function<void(const WalReader&)> on_segment = {};
};

// What to make durable for one group.
struct WalAppend {
    GroupId group = 0;
    std::optional<HardState> hard_state;  // if it changed
    // All earlier entries of the group are void, and its log begins again at this index, because a
    // snapshot from the leader replaced it.
    std::optional<Index> log_start;
    std::span<const Entry> entries;  // consecutive
    Index checkpoint = 0;            // see Core::checkpoint(); it needs a hard state
};

// For metrics.
struct WalFigures {
    std::uint64_t segments = 0;       // without reserves
    std::uint64_t file_bytes = 0;     // with reserves
    std::uint64_t written_bytes = 0;  // records written since the log was opened
    std::uint64_t used_bytes = 0;     // of the segments, up to the end of the last append
};

struct WalGroupState {
    HardState hard_state;
    std::deque<Entry> entries;  // consecutive
    // The largest index that the next entry may have; 0: any.
    Index next_index = 0;
    // The committed entries up to the last checkpoint. `entries` has only the last of them; a
    // WalEntryReader reads the others.
    std::vector<EntryRange> stored = {};
    Entry stored_configuration = {};  // the newest one among them; index 0: none
};

enum class WalOpenError {
    io,          // the operating system reported an error
    corruption,  // damage that no crash explains
    foreign,     // of another cluster or node, or of an unknown version
};

struct WalOpenFailure {
    WalOpenError error = WalOpenError::io;
    std::string detail;  // one line: which file, which offset, what
};

class Wal {
 public:
    // Opens the log in `directory`, which is created if missing, removes a torn tail and reads
    // everything. An existing log opens on a full disk, too. On failure returns null and fills
    // `failure`.
    static std::unique_ptr<Wal> open(FileSystem& files, const std::string& directory,
                                     const WalOptions& options,
                                     std::map<GroupId, WalGroupState>& recovered,
                                     WalOpenFailure& failure);
    virtual ~Wal() = default;

    // Writes all parts as one append and syncs once. If it doesn't fit one segment it is split, and
    // a crash may then keep only the first records. A group's entries must not leave a gap, unless
    // release() said that no earlier entries are needed.
    virtual IoResult<void> append(std::span<const WalAppend> parts) = 0;

    // Entries of `group` below `first_needed` are no longer needed. Recycles the oldest segments
    // without needed entries, at most `segments_max`. Returns whether that was all of them.
    // What a full disk prevents is done when the next reserve is due. After `release_all`, the
    // group must not be used again; it may reappear in open() until its segments are recycled.
    virtual IoResult<bool> release(GroupId group, Index first_needed,
                                   std::size_t segments_max = SIZE_MAX) = 0;

    // Prepares the next segment if there is none in reserve: writes about `bytes_max` of zeros and
    // syncs once. Returns whether a segment is ready; append() does the rest if it must. Writes
    // nothing if the disk has too little space for it, which leaves that space to snapshots. At a
    // soft limit, it does nothing and returns true.
    virtual IoResult<bool> prepare_reserve(std::uint64_t bytes_max) = 0;

    // See Storage::set_disk_short(). The next check() deletes the reserves beyond two.
    virtual void set_disk_short(bool is_short) = 0;
    // See Storage::set_reusable_bytes(). Each check() deletes a few of the reserves beyond that.
    virtual void set_reusable_bytes(std::uint64_t bytes) = 0;
    // See Storage::set_log_bytes_max(). It doesn't apply to rewrite().
    virtual void set_file_bytes_max(std::uint64_t bytes, LogLimit limit) = 0;

    // Does a step of Storage::purge_log(), which writes about `bytes_max`. A new `number` begins a
    // purge; 0: none. old_entries() shows the progress. A purge ends when the log is closed.
    virtual IoResult<void> purge(std::uint64_t number, std::uint64_t bytes_max) = 0;

    // Reads about `bytes_max` of the log back; the next call continues there. See damage().
    virtual void check(std::uint64_t bytes_max) = 0;
    // One line about a file that is missing or corrupt; empty if none is known.
    virtual const std::string& damage() const = 0;
    // Replaces the whole log with `parts`, which must have every group's hard state and log start.
    // After a crash the log is as before, complete, or recognizably corrupt. After an error it is
    // damaged.
    virtual IoResult<void> rewrite(std::span<const WalAppend> parts) = 0;

    // Whether the log refuses everything.
    virtual bool failed() const = 0;
    virtual WalFigures figures() const = 0;
    virtual OldEntries old_entries() const = 0;
    // Asks the file system, which may block.
    virtual LogSpace measure_space() = 0;
};

}  // namespace cairn::raft
