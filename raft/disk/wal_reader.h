// Reads the segments of a write-ahead log and says which records count, where the log ends, and
// what is corrupt. It changes nothing. Used by one thread at a time; keeps one segment in memory.
//
// A crash can leave an incomplete append at the end of the newest segment; a newest segment without
// an append, or one that is ended and has no successor yet; and incomplete reserves. Everything
// else is corruption. Reading continues after a fault, and then checks only what doesn't depend on
// the lost part.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "raft/disk/file_system.h"
#include "raft/disk/wal.h"
#include "raft/disk/wal_format.h"

namespace cairn::raft {

struct WalRecord {
    WalRecordHeader header;
    std::string_view payload;
    std::uint64_t offset = 0;  // in its segment
};

// The record at the beginning of `rest`, which is at `offset` in its segment, if it is intact.
std::optional<WalRecord> read_wal_record(std::string_view rest, std::uint32_t seed,
                                         std::uint64_t offset);

struct WalSegmentScan {
    std::vector<WalRecord> records;        // of complete appends, in order; they view the bytes
    std::uint64_t end_offset = 0;          // after the last complete append
    std::uint64_t last_append_offset = 0;  // where that one begins; end_offset if there is none
    std::uint64_t next_sequence = 0;       // of the next append
    bool ended = false;                    // by an end_of_segment record
    std::string corruption;                // one line, or empty
    std::uint64_t corruption_offset = 0;
};

// `bytes` is the whole segment with its header block. `newest`: no segment follows.
WalSegmentScan scan_wal_segment(std::string_view bytes, const WalSegmentHeader& header,
                                bool newest);

// What follows the last complete append of the newest segment.
enum class WalTail {
    blank,       // zeros, or the segment is ended
    torn,        // part of an append
    other_bytes  // remains of an earlier use of the file, or of an incomplete write
};
WalTail examine_wal_tail(std::string_view bytes, const WalSegmentHeader& header,
                         const WalSegmentScan& scan);

// The groups' state after a series of records.
class WalReplay {
 public:
    // Returns an empty string, or that the record leaves a gap.
    std::string apply(const WalRecord& record);
    // The next record needn't continue the entries so far.
    void forget_entries();

    std::map<GroupId, WalGroupState> groups;
    // Entries below a group's index here are checked, but not kept.
    std::map<GroupId, Index> first_kept;
    std::function<bool(GroupId)> is_skipped;  // see WalOptions
};

struct WalFault {
    WalOpenError error = WalOpenError::io;
    std::string name;                     // of the file; empty: the directory
    std::optional<std::uint64_t> offset;  // if known
    std::string what;                     // one line, with the offset
};

struct WalOwner {
    std::uint64_t cluster_id = 0;
    NodeId node_id = 0;
};

class WalReader {
 public:
    // Without an owner, all segments must have the owner of the first one.
    WalReader(FileSystem& files, std::string directory, std::optional<WalOwner> owner)
        : files_(files), directory_(std::move(directory)), owner_(owner) {}

    // Lists the directory. False: see fault().
    bool open();
    // Empty if there is no segment.
    std::string newest_name() const {
        return numbers_.empty() ? std::string() : wal_segment_name(numbers_.back());
    }

    enum class Step {
        segment,  // header(), bytes(), scan()
        fault,    // fault(); if has_segment(), also the readable part before it
        end,
    };
    // Reads the next segment, oldest first. Results of the functions below are valid until then.
    Step next();

    const std::string& name() const { return name_; }
    bool has_segment() const { return has_segment_; }
    const WalSegmentHeader& header() const { return header_; }
    const std::string& bytes() const { return bytes_; }
    const WalSegmentScan& scan() const { return scan_; }
    bool is_newest() const { return position_ == numbers_.size(); }
    const WalFault& fault() const { return fault_; }

    const std::vector<std::string>& reserve_names() const { return reserve_names_; }
    // Neither segments nor reserves.
    const std::vector<std::string>& other_names() const { return other_names_; }

 private:
    Step fail(WalOpenError error, const std::string& what,
              std::optional<std::uint64_t> offset = std::nullopt);
    IoResult<Step> read_segment(std::uint64_t number);
    Step judge_header(std::uint64_t number);
    Step judge_records();

    FileSystem& files_;
    const std::string directory_;
    std::optional<WalOwner> owner_;

    std::vector<std::uint64_t> numbers_;
    std::vector<std::string> reserve_names_;
    std::vector<std::string> other_names_;
    std::size_t position_ = 0;  // of the segment after this one
    bool gap_told_ = false;     // the gap before it has been reported

    std::string name_;
    bool has_segment_ = false;
    WalSegmentHeader header_;
    std::string bytes_;
    WalSegmentScan scan_;
    WalFault fault_;
    // Of the previous segments; empty: there are none, or it is unknown.
    std::optional<std::uint64_t> epoch_before_;
    std::optional<std::uint64_t> next_sequence_;
};

}  // namespace cairn::raft
