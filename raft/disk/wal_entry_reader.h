// Reads durable entries back from the write-ahead log.
//
// All groups share one reader. It searches each segment at most once, newest first, and records
// where the entries of every group are. So a group reads little more than its own entries.
//
// Used by one thread at a time, while the disk thread appends and recycles segments. The checksums
// bind each record to its segment, so a recycled file yields no entry. Entries that a later leader
// has replaced are told apart by their term.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "raft/core/types.h"
#include "raft/disk/file_system.h"
#include "raft/disk/wal_reader.h"

namespace cairn::raft {

class WalEntryReader {
 public:
    // One read() searches or returns about this much of the log, or one larger record.
    static constexpr std::size_t step_bytes = 256U << 10;

    // Beyond `index_bytes_max` of memory, the reader records only rough positions, and reads more.
    WalEntryReader(FileSystem& files, std::string directory, std::size_t index_bytes_max = 8U << 20)
        : files_(files),
          directory_(std::move(directory)),
          extents_max_(index_bytes_max / sizeof(Extent)) {}

    // Returns the first entries of `wanted`, with at most `bytes_max` of payload unless it is only
    // one. Returns none if this step found none: the next call continues the search. Fails with
    // bad_message if the log doesn't have the first one intact.
    IoResult<std::vector<Entry>> read(GroupId group, const EntryRange& wanted,
                                      std::size_t bytes_max);
    // Passes all these entries to `use`, in small parts and in order.
    IoResult<void> read_all(GroupId group, std::span<const EntryRange> ranges,
                            const std::function<void(std::span<const Entry>)>& use);
    // Indexes the segment that `reader` has just read, so that it needs no search.
    void add_segment(const WalReader& reader);

 private:
    // A part of a segment that begins and ends with an entry of one run.
    struct Extent {
        Index first = 0;
        std::uint64_t begin = 0;
        std::uint64_t end = 0;
    };
    // Consecutive entries of one group and term in one segment.
    struct Run {
        EntryRange range;
        std::vector<Extent> extents = {};
    };
    struct Segment {
        std::optional<std::uint32_t> seed;  // nullopt until its header is read
        std::uint64_t searched_bytes = wal_segment_header_bytes;
        bool is_searched = false;  // the search has reached the segment's end
        std::size_t extents = 0;
        std::map<GroupId, std::vector<Run>> runs;

        const Run* find(GroupId group, Index index, Term term) const;
    };

    IoResult<std::unique_ptr<File>> open(std::uint64_t number);
    IoResult<void> list_segments();
    IoResult<void> search();
    // Returns whether it has found a record.
    IoResult<bool> search_segment(std::uint64_t number, Segment& segment);
    void add_record(Segment& segment, const WalRecordHeader& record);
    static IoResult<std::vector<Entry>> read_run(File& file, std::uint32_t seed, const Run& run,
                                                 GroupId group, const EntryRange& wanted,
                                                 std::size_t bytes_max);

    FileSystem& files_;
    const std::string directory_;
    const std::size_t extents_max_;
    std::size_t extents_ = 0;
    std::map<std::uint64_t, Segment> segments_;  // by number
};

}  // namespace cairn::raft
