// The limits of snapshots and of the log between them. Plain values, for any thread.
#pragma once

#include <cstddef>
#include <cstdint>

namespace cairn::server {

struct SnapshotLimits {
    // Applied since the last snapshot; more if the state has more values than this.
    std::uint64_t entries_between = 200'000;
    std::uint64_t entries_kept = 20'000;  // before a snapshot, for members that lag a little
    // The same two limits in bytes. A checkpoint satisfies log_bytes_max and log_memory_bytes_max
    // just as a snapshot does.
    std::size_t log_bytes_max = 128U << 20;
    std::size_t kept_bytes_max = 32U << 20;
    // All entries in memory, with their overhead. A snapshot is due at three eighths of it, and the
    // limits for what is kept shrink to fit.
    std::size_t log_memory_bytes_max = SIZE_MAX;
    // Checkpoints replace snapshots until the log is this large compared with the data. A larger
    // factor saves writes, but a start takes longer.
    double log_per_data = 0.75;
    // On a short disk, a log of this size can make a snapshot due although it fits into memory.
    std::size_t short_disk_log_bytes = 16U << 20;
    std::uint64_t trimmed_per_turn_max = 2'000;  // entries
    std::size_t slice_bytes = 64U << 10;         // of the state machine, in one step
    std::size_t unwritten_bytes_max = 4U << 20;
    std::size_t chunk_bytes = 256U << 10;   // of one message
    std::uint64_t window_bytes = 1U << 20;  // sent and not yet acknowledged, per member
    std::size_t received_chunks_max = 16;   // waiting to be written
    std::size_t askers_max = 1024;          // waiting for take()
    std::int64_t resend_ns = 1'000'000'000;
    std::int64_t give_up_ns = 30'000'000'000;
    // After everything was sent: the member loads a large state without reporting progress.
    std::int64_t install_ns = 300'000'000'000;
    // The disk keeps the entries that a member lacks if it was heard within this time.
    std::int64_t keep_log_ns = 5'000'000'000;
    std::int64_t retry_ns = 10'000'000'000;  // after a snapshot that failed
    // A snapshot that wouldn't fit waits this long. A follower reports its disk every second.
    std::int64_t space_wait_ns = 2'500'000'000;
};

}  // namespace cairn::server
