#include "raft/disk/snapshot_thread.h"

#include <utility>

#include <pthread.h>
#include <sys/resource.h>

namespace cairn::raft {

namespace {
constexpr int snapshot_niceness = 5;
}  // namespace

SnapshotThread::SnapshotThread(std::size_t jobs_max)
    : jobs_max_(jobs_max), thread_([this] { run(); }) {}

bool SnapshotThread::submit(Job job) {
    const std::lock_guard lock(mutex_);
    if (stopping_ || queue_.size() >= jobs_max_) {
        return false;
    }
    queue_.push_back(std::move(job));
    wake_.notify_one();
    return true;
}

void SnapshotThread::stop() {
    {
        const std::lock_guard lock(mutex_);
        stopping_ = true;
        wake_.notify_one();
    }
    if (thread_.joinable()) {
        thread_.join();
    }
    queue_.clear();
}

void SnapshotThread::run() {
    pthread_setname_np(pthread_self(), "cairn-snap");
    // Only this thread, on Linux. Requests go first; a failure costs nothing else.
    ::setpriority(PRIO_PROCESS, 0, snapshot_niceness);
    std::unique_lock lock(mutex_);
    while (true) {
        wake_.wait(lock, [this] { return stopping_ || !queue_.empty(); });
        if (stopping_) {
            return;
        }
        {
            const Job job = std::move(queue_.front());
            queue_.pop_front();
            lock.unlock();
            job();
        }
        lock.lock();
    }
}

}  // namespace cairn::raft
