// The limits of the write path between nodes. Plain values, for any thread.
#pragma once

#include <cstddef>
#include <cstdint>

namespace cairn::server {

struct WriteQueueLimits {
    // Writes that wait for a leader or for their turn. Users share this limit, the next one and
    // work_max as server/store/write/admission.h describes.
    std::size_t held_max = 16384;
    // Their commands, and those that were forwarded, which are kept in case of a retry.
    std::size_t held_bytes_max = std::size_t{64} << 20U;
    // Proposed and not applied, which is what a new write waits for. An operation counts 1, and so
    // do work_unit_bytes of a small write's command and result.
    std::size_t work_max = 16384;
    static constexpr std::size_t work_unit_bytes = 512;
    // Replies that wait to be sent. Beyond half of it, writes with a large result wait until their
    // follower has got all earlier ones. Beyond all of it, a large reply only says that the outcome
    // is unknown.
    std::size_t reply_bytes_max = std::size_t{512} << 20U;
    std::size_t forwarded_max = 65536;     // at the leader, without an answer
    std::int64_t hold_ns = 1'500'000'000;  // how long a write waits for a leader
    std::int64_t pause_ns = 5'000'000;     // before a node that refused is asked again
    // Limits the proposed but unapplied bytes of writes whose command and result have
    // large_bytes_min or more. Small commands and replies don't wait for more; they overtake large
    // ones on the way to the leader and back, too. One user's replies may take a third of this
    // limit while they wait for one follower.
    std::size_t large_bytes_max = std::size_t{3} << 20U;
    std::size_t large_bytes_min = std::size_t{64} << 10U;
    // How long to wait for the answer of a leader after another one was elected.
    std::int64_t outlived_ns = 500'000'000;

    // The memory of a waiting write besides its command, estimated.
    static constexpr std::size_t held_overhead_bytes = 512;

    // For renewals and deletes that the limits of held writes refuse. Each counts with its
    // overhead.
    std::size_t extra_bytes_max() const { return held_bytes_max / 64; }
    bool is_large(std::size_t bytes) const { return bytes >= large_bytes_min; }
    // The size limit of one message with several commands or replies.
    std::size_t batch_bytes_max() const { return large_bytes_min / 4; }
};

}  // namespace cairn::server
