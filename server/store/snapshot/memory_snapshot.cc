#include "server/store/snapshot/memory_snapshot.h"

#include <algorithm>

namespace cairn::server {

// Chunks are small because the Raft thread makes them. The state's time serves as the salt, because
// it differs between any two states.
MemorySnapshot::MemorySnapshot(StoreState& state, raft::SnapshotMeta meta)
    : state_(state),
      header_{.meta = std::move(meta),
              .salt = static_cast<std::uint64_t>(state.summary().time_ns()),
              .chunk_bytes = 64U << 10U} {
    state_.data()->rewind_snapshot();
}

Expected<> MemorySnapshot::read(std::uint64_t offset, std::size_t bytes, std::string& out) {
    out.clear();
    if (error_) {
        return *error_;
    }
    if (bytes == 0) {
        return {};
    }
    if (offset < offset_) {
        state_.data()->rewind_snapshot();
        offset_ = 0;
        buffer_.clear();
        has_more_ = true;
    }
    while (has_more_ && offset_ + buffer_.size() < offset + bytes) {
        has_more_ = state_.data()->read_snapshot(header_.chunk_bytes, buffer_);
    }
    const std::size_t skipped = std::min<std::uint64_t>(offset - offset_, buffer_.size());
    out.assign(buffer_, skipped, bytes);
    buffer_.erase(0, skipped + out.size());
    offset_ += skipped + out.size();
    return {};
}

}  // namespace cairn::server
