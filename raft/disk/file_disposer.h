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

namespace cairn::raft {

class FileDisposer {
 public:
    static constexpr std::int64_t step_bytes = 1 << 20;

    // Frees the remaining files at once.
    ~FileDisposer();

    // Takes over two descriptors: of a deleted file, open for writing, and of its directory. A file
    // that has another name, or is open elsewhere, keeps its content. If too many files wait, this
    // one is freed at once.
    void dispose(int file, int directory);

 private:
    struct Deleted {
        int file = -1;
        int directory = -1;
    };

    void run();
    void shrink(const Deleted& deleted);

    std::mutex mutex_;
    std::condition_variable wake_;
    std::deque<Deleted> waiting_;  // guarded by mutex_
    bool stopping_ = false;        // guarded by mutex_
    std::thread thread_;           // started for the first file
};

}  // namespace cairn::raft
