#include "raft/disk/file_disposer.h"

#include <chrono>
#include <csignal>

#include <fcntl.h>
#include <pthread.h>
#include <sys/stat.h>
#include <unistd.h>

namespace cairn::raft {
namespace {

constexpr std::size_t waiting_files_max = 4;  // each has two descriptors

// Linux grants a write lease only if no other descriptor of any process has the file open. If a
// process opens it meanwhile, the lease sends a signal: SIGURG is ignored by default.
bool is_only_user(int file) {
    return ::fcntl(file, F_SETSIG, SIGURG) == 0 && ::fcntl(file, F_SETLEASE, F_WRLCK) == 0 &&
           ::fcntl(file, F_SETLEASE, F_UNLCK) == 0;
}

}  // namespace

FileDisposer::~FileDisposer() {
    {
        const std::lock_guard lock(mutex_);
        stopping_ = true;
    }
    wake_.notify_one();
    if (thread_.joinable()) {
        thread_.join();
    }
}

void FileDisposer::dispose(int file, int directory) {
    std::unique_lock lock(mutex_);
    if (waiting_.size() == waiting_files_max) {
        lock.unlock();
        ::close(file);
        ::close(directory);
        return;
    }
    waiting_.push_back({file, directory});
    if (!thread_.joinable()) {
        thread_ = std::thread([this] { run(); });
    }
    wake_.notify_one();
}

void FileDisposer::run() {
    pthread_setname_np(pthread_self(), "cairn-delete");
    while (true) {
        std::unique_lock lock(mutex_);
        wake_.wait(lock, [this] { return stopping_ || !waiting_.empty(); });
        if (waiting_.empty()) {
            return;
        }
        const Deleted deleted = waiting_.front();
        waiting_.pop_front();
        lock.unlock();
        shrink(deleted);
        ::close(deleted.file);
        ::close(deleted.directory);
    }
}

// Stops at any error: closing the file frees the rest.
void FileDisposer::shrink(const Deleted& deleted) {
    struct stat status{};
    // The name must be durably gone, or a crash could bring back a part of the file.
    if (::fstat(deleted.file, &status) != 0 || status.st_nlink != 0 ||
        !is_only_user(deleted.file) || ::fsync(deleted.directory) != 0) {
        return;
    }
    for (off_t size = status.st_size - step_bytes; size > 0; size -= step_bytes) {
        const auto began = std::chrono::steady_clock::now();
        // Without the sync, a journal would collect all steps and free them together.
        if (::ftruncate(deleted.file, size) != 0 || ::fdatasync(deleted.file) != 0) {
            return;
        }
        // Leaves the disk to others half of the time, unless files pile up.
        const auto took = std::chrono::steady_clock::now() - began;
        std::unique_lock lock(mutex_);
        wake_.wait_for(lock, took, [this] { return stopping_ || !waiting_.empty(); });
        if (stopping_) {
            return;
        }
    }
}

}  // namespace cairn::raft
