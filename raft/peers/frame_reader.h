// Splits a connection's byte stream into frames. Used on the Raft thread: read into prepare(), call
// commit(), then next() until it returns false.
//
// Bytes are received into chunks of 64 KiB. A larger frame gets a chunk of its own size once its
// header is valid. A frame that fills much of its chunk owns it, so that payloads need no copy.
// Payloads of smaller frames must be copied, so that they never keep more than twice their own size
// in memory.
#pragma once

#include <cstdint>
#include <memory>
#include <span>

#include "raft/peers/codec.h"

namespace cairn::raft {

class FrameReader {
 public:
    static constexpr std::size_t chunk_bytes = 64U << 10;
    static constexpr std::size_t owned_frame_bytes_min = chunk_bytes / 2;

    explicit FrameReader(std::uint64_t frame_bytes_max) : frame_bytes_max_(frame_bytes_max) {}

    // Room for more bytes, never empty. Only after next() has returned false without a fault.
    std::span<char> prepare();
    // `bytes` bytes have been put into what prepare() returned.
    void commit(std::size_t bytes) { end_ += bytes; }
    // The next complete and verified frame. False: it needs more bytes, or there is a fault(),
    // which is final.
    bool next(Frame& frame);
    FrameFault fault() const { return fault_; }
    // The header of an incomplete frame that is larger than a chunk; else null.
    const FrameHeader* large_frame_under_way() const {
        return wanted_bytes_ > chunk_bytes ? &under_way_ : nullptr;
    }

 private:
    void move_to_new_chunk(std::size_t capacity);

    std::uint64_t frame_bytes_max_;
    std::shared_ptr<char[]> chunk_;
    std::size_t capacity_ = 0;
    std::size_t begin_ = 0;                          // of the bytes not returned yet
    std::size_t end_ = 0;                            // of the received bytes
    std::size_t wanted_bytes_ = frame_header_bytes;  // from begin_ on, for the next step
    FrameHeader under_way_;
    FrameFault fault_ = FrameFault::none;
};

}  // namespace cairn::raft
