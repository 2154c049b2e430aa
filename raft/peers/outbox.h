// The frames that are queued for one connection. Used on the Raft thread.
//
// The addresses that gather() returns are valid until consume() or clear(). fits() and
// fits_application() check the limits; nothing else does.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <span>
#include <vector>

#include <sys/uio.h>

#include "raft/core/types.h"

namespace cairn::raft {

class Outbox {
 public:
    // The limit for messages of the program above Raft, once for large frames and once for the
    // others, which don't wait for large ones. Raft's messages wait behind both.
    static constexpr std::uint64_t application_bytes_max = 1U << 20;
    static constexpr std::uint64_t large_frame_bytes_min = 64U << 10;

    explicit Outbox(std::uint64_t bytes_max) : bytes_max_(bytes_max) {}

    // An empty outbox takes a frame of any size, which could never be sent otherwise.
    bool fits(std::uint64_t frame_bytes) const {
        return empty() || bytes_ + frame_bytes <= bytes_max_;
    }
    // Raft's messages take no room from the others.
    bool fits_application(std::uint64_t frame_bytes) const {
        const std::uint64_t queued = application_bytes_[size_class(frame_bytes)];
        return queued == 0 || queued + frame_bytes <= application_bytes_max;
    }
    bool empty() const { return bytes_ == 0; }
    std::uint64_t bytes() const { return bytes_; }
    // Frames that aren't completely written, and the size of those of the program above Raft.
    std::uint64_t frames() const { return frames_; }
    std::uint64_t application_bytes() const {
        return application_bytes_[0] + application_bytes_[1];
    }

    // Adds a frame, which has at least one part and no empty ones. `application_bytes` is its
    // size, or 0 for a frame of Raft.
    void push(std::vector<Payload> parts, std::uint64_t application_bytes);

    // Fills `buffers` with the first `bytes_max` bytes at most. Returns the number of buffers
    // filled.
    std::size_t gather(std::span<iovec> buffers, std::uint64_t bytes_max) const;
    // The first `bytes` bytes are written.
    void consume(std::uint64_t bytes);
    // Drops everything. Returns the number of dropped frames.
    std::uint64_t clear();

 private:
    struct Part {
        Payload bytes;
        bool ends_frame = false;
        std::uint64_t application_bytes = 0;  // of the frame that it ends
    };

    static std::size_t size_class(std::uint64_t frame_bytes) {
        return frame_bytes < large_frame_bytes_min ? 0 : 1;
    }

    std::uint64_t bytes_max_;
    std::uint64_t bytes_ = 0;
    std::uint64_t frames_ = 0;
    std::array<std::uint64_t, 2> application_bytes_{};  // by size_class()
    std::deque<Part> parts_;
    std::uint64_t written_bytes_ = 0;  // of the first part
};

}  // namespace cairn::raft
