// Frees the space of large deleted files in small steps, on a thread of its own ("cairn-delete").
//
// Freeing a whole snapshot at once can block the disk for a tenth of a second, above all when the
// file system discards the blocks. Writes to the log would wait that long. Thread-safe.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <mutex>
#include <thread>

#include "raft/base/descriptor.h"

namespace cairn::raft {

class FileDisposer {
 public:
    static constexpr std::int64_t step_bytes = 1 << 20;

    // Takes over two descriptors: of a deleted file, open for writing, and of its directory. A file
    // that has another name, or is open elsewhere, keeps its content. If too many files wait, this
    // one is freed at once. The destructor frees the remaining files at once.
    void dispose(Descriptor file, Descriptor directory);

 private:
    struct Deleted {
        Descriptor file;
        Descriptor directory;
    };

    void run(const std::stop_token& stop);
    void shrink(const Deleted& deleted, const std::stop_token& stop);

    std::mutex mutex_;
    std::condition_variable_any wake_;
    std::deque<Deleted> waiting_;  // guarded by mutex_
    std::jthread thread_;          // started for the first file
};

}  // namespace cairn::raft
