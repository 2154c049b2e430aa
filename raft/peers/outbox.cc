#include "raft/peers/outbox.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "raft/core/invariant.h"

namespace cairn::raft {

void Outbox::push(std::vector<Payload> parts, std::uint64_t application_bytes) {
    RAFT_ASSERT(!parts.empty());
    for (Payload& part : parts) {
        bytes_ += part.size();
        parts_.push_back({std::move(part)});
    }
    parts_.back().ends_frame = true;
    parts_.back().application_bytes = application_bytes;
    ++frames_;
    application_bytes_[size_class(application_bytes)] += application_bytes;
}

std::size_t Outbox::gather(std::span<iovec> buffers, std::uint64_t bytes_max) const {
    std::size_t count = 0;
    for (; count < std::min(parts_.size(), buffers.size()) && bytes_max > 0; ++count) {
        const std::string_view bytes =
            parts_[count].bytes.view().substr(count == 0 ? written_bytes_ : 0, bytes_max);
        buffers[count] = {const_cast<char*>(bytes.data()), bytes.size()};  // sendmsg only reads it
        bytes_max -= bytes.size();
    }
    return count;
}

void Outbox::consume(std::uint64_t bytes) {
    RAFT_ASSERT(bytes <= bytes_);
    bytes_ -= bytes;
    written_bytes_ += bytes;
    for (; !parts_.empty() && written_bytes_ >= parts_.front().bytes.size(); parts_.pop_front()) {
        const Part& part = parts_.front();
        written_bytes_ -= part.bytes.size();
        frames_ -= part.ends_frame ? 1 : 0;
        application_bytes_[size_class(part.application_bytes)] -= part.application_bytes;
    }
}

std::uint64_t Outbox::clear() {
    return std::exchange(*this, Outbox(bytes_max_)).frames_;
}

}  // namespace cairn::raft
