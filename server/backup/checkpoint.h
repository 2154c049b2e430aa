// A checkpoint records how far the backup of each store had come (backup_layout.h). It is written
// after the files that it refers to, and spares idle stores from having files that only show the
// time. For any thread; reading blocks.
//
// The file has a line with the CRC32C of the other lines, and then one for each store:
//
//   NAME GENERATION INDEX TIME
//
// The first line goes on with records of four words each:
//
//   default 1 CRC 0          the CRC32C of the rest of the line. Every store without a record has
//                            all changes up to its listed position
//   NAME 2 INDEX 0           the store was listed at this index, which the backup lacks
//   NAME 3 0 0               the store was listed without a position
//   default 4 FIRST LAST     a transition
//   NAME 5 TIME 0            the backup was stopped then, and couldn't save the last changes
//   default 6 0 0            the backup went on after this checkpoint
//
// Releases up to cluster version 23 take a record for that store's line, and replace it with the
// real line that follows. So a record can only name a store that has a line.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "fsm/stores/catalog.h"
#include "fsm/types.h"
#include "raft/disk/file_system.h"

namespace cairn::server {

// Both times are UTC, and included.
struct BackupPeriod {
    std::int64_t first_ns = 0;
    std::int64_t last_ns = 0;
};

// Compares a store's files with its position in the list of stores that the backup last got.
enum class Completeness : std::uint8_t {
    unrecorded,  // an earlier release wrote the checkpoint
    complete,
    behind,
    unlisted,  // the list had no position, because the store had no leader or was damaged
};

struct StoreMark {
    std::uint64_t generation = 0;  // 0: the store exists, but has no backup yet
    fsm::Index index = 0;          // the last index in the generation's files
    std::int64_t time_ns = 0;      // UTC; no change had followed by then
    Completeness completeness = Completeness::unrecorded;
    fsm::Index listed_index = 0;  // 0 unless the store is behind
    std::int64_t stopped_ns = 0;  // UTC of a stop that has failed for this store; 0: none

    friend bool operator==(const StoreMark&, const StoreMark&) = default;
};

// All stores of the cluster, by name.
using Checkpoint = std::map<std::string, StoreMark>;

// A running backup needs a round to notice that a store was created, replaced or deleted. A
// *transition* is such a period. Only those that are longer than this are recorded.
inline constexpr std::int64_t unrecorded_transition_ns_max = 5'000'000'000;
inline constexpr std::size_t transitions_max = 1000;

struct CheckpointFile {
    Checkpoint marks;
    std::vector<BackupPeriod> transitions;  // oldest first, at most transitions_max
    bool is_running = false;                // a backup with --follow wrote it before any stop
};

// The marks include the default store, and none is `unrecorded`.
std::string encode_checkpoint(const CheckpointFile& checkpoint);
// Returns nullopt if the bytes are damaged.
std::optional<CheckpointFile> decode_checkpoint(const std::string& bytes);
// These return nullopt if the file is damaged or can't be read.
std::optional<CheckpointFile> read_checkpoint_file(raft::FileSystem& files,
                                                   const std::string& path);
std::optional<Checkpoint> read_checkpoint(raft::FileSystem& files, const std::string& path);

}  // namespace cairn::server
