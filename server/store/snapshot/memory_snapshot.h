// A snapshot that is in no file, for the backup of a node that can't write one. It serializes the
// same pinned state again for each pass, so it needs memory only for the values that change
// meanwhile.
//
// For the Raft thread. A store has one snapshot at a time, so SnapshotService creates and ends it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "raft/disk/snapshot_format.h"
#include "server/base/expected.h"
#include "server/store/store_state.h"

namespace cairn::server {

class MemorySnapshot {
 public:
    // Pins the data, which must be there. `state` must outlive the last call of any function.
    MemorySnapshot(StoreState& state, raft::SnapshotMeta meta);

    const raft::SnapshotHeader& header() const { return header_; }
    // Returns false while a long job has the data.
    bool is_ready() const { return error_ || state_.data() != nullptr; }
    // Reads the content like raft::SnapshotReader::read(), if is_ready(). An offset before the end
    // of the last read starts over, and skipped bytes take as long as read ones. It fails after
    // end().
    Expected<> read(std::uint64_t offset, std::size_t bytes, std::string& out);
    // All later reads fail with this message.
    void end(std::string error) { error_ = Error::unavailable(std::move(error)); }

 private:
    StoreState& state_;
    const raft::SnapshotHeader header_;
    std::uint64_t offset_ = 0;  // where buffer_ begins in the content
    std::string buffer_;
    bool has_more_ = true;
    std::optional<Error> error_;
};

}  // namespace cairn::server
