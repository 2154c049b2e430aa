// Reads one group's durable entries back from the write-ahead log, for members that are behind.
//
// Used by one thread at a time, while the disk thread appends and recycles segments. The checksums
// bind each record to its segment, so a recycled file yields no entry. Entries that a later leader
// has replaced are told apart by their term.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "raft/core/types.h"
#include "raft/disk/file_system.h"
#include "raft/disk/wal_format.h"

namespace cairn::raft {

class WalEntryReader {
 public:
    // Where a search continues.
    struct Cursor {
        std::uint64_t segment = 0;
        std::uint64_t offset = wal_segment_header_bytes;
    };

    // One read() looks at this much of the log, or at one larger record.
    static constexpr std::size_t step_bytes = 256U << 10;

    WalEntryReader(FileSystem& files, std::string directory, GroupId group)
        : files_(files), directory_(std::move(directory)), group_(group) {}

    // Returns the first entries of `wanted`, with at most `bytes_max` of payload unless it is only
    // one. Returns none if this step found none: the next call continues the search. Fails if the
    // log doesn't have the first one.
    IoResult<std::vector<Entry>> read(const EntryRange& wanted, std::size_t bytes_max);
    // Entries before this index won't be read any more.
    void forget_before(Index index);

 private:
    IoResult<std::unique_ptr<File>> open_segment(Cursor& cursor, std::uint32_t& seed);
    IoResult<std::vector<Entry>> scan(File& file, std::uint32_t seed, const EntryRange& wanted,
                                      std::size_t bytes_max, Cursor& cursor) const;

    FileSystem& files_;
    const std::string directory_;
    const GroupId group_;
    // The entry at each index and all later ones come after its cursor. There is one for each read,
    // so a member that has lost some messages causes no long search.
    std::map<Index, Cursor> cursors_{{0, {0, wal_segment_header_bytes}}};
};

}  // namespace cairn::raft
