#include "raft/disk/file_disposer.h"

#include <chrono>
#include <csignal>
#include <utility>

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

void FileDisposer::dispose(Descriptor file, Descriptor directory) {
    const std::lock_guard lock(mutex_);
    if (waiting_.size() == waiting_files_max) {
        return;
    }
    waiting_.push_back({std::move(file), std::move(directory)});
    if (!thread_.joinable()) {
        thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
    }
    wake_.notify_one();
}

void FileDisposer::run(const std::stop_token& stop) {
    pthread_setname_np(pthread_self(), "cairn-delete");
    while (true) {
        std::unique_lock lock(mutex_);
        if (!wake_.wait(lock, stop, [this] { return !waiting_.empty(); })) {
            return;
        }
        const Deleted deleted = std::move(waiting_.front());
        waiting_.pop_front();
        lock.unlock();
        shrink(deleted, stop);
    }
}

// Stops at any error: closing the file frees the rest.
void FileDisposer::shrink(const Deleted& deleted, const std::stop_token& stop) {
    struct stat status{};
    // The name must be durably gone, or a crash could bring back a part of the file.
    if (::fstat(deleted.file.get(), &status) != 0 || status.st_nlink != 0 ||
        !is_only_user(deleted.file.get()) || ::fsync(deleted.directory.get()) != 0) {
        return;
    }
    for (off_t size = status.st_size - step_bytes; size > 0; size -= step_bytes) {
        const auto began = std::chrono::steady_clock::now();
        // Without the sync, a journal would collect all steps and free them together.
        if (::ftruncate(deleted.file.get(), size) != 0 || ::fdatasync(deleted.file.get()) != 0) {
            return;
        }
        // Leaves the disk to others half of the time, unless files pile up.
        const auto took = std::chrono::steady_clock::now() - began;
        std::unique_lock lock(mutex_);
        wake_.wait_for(lock, stop, took, [this] { return !waiting_.empty(); });
        if (stop.stop_requested()) {
            return;
        }
    }
}

}  // namespace cairn::raft
