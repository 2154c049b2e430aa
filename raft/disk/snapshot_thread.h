// The thread that reads and writes snapshots ("cairn-snap"), so that neither the Raft thread nor
// the disk thread waits for them. It runs jobs one after the other.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>

namespace cairn::raft {

// submit() may be called on any thread. A job should do a bounded amount of work, because stop()
// waits for it, and reports its results by posting them to another thread.
class SnapshotThread {
 public:
    using Job = std::function<void()>;

    // At most `jobs_max` jobs wait at a time.
    explicit SnapshotThread(std::size_t jobs_max);
    ~SnapshotThread() { stop(); }
    SnapshotThread(const SnapshotThread&) = delete;
    SnapshotThread& operator=(const SnapshotThread&) = delete;

    // Never waits. False, and the job is dropped, when too many wait or after stop().
    bool submit(Job job);
    // Ends the thread after the current job and drops waiting ones. May be called again, but
    // not by a job.
    void stop();

 private:
    void run();

    const std::size_t jobs_max_;

    std::mutex mutex_;
    std::condition_variable wake_;
    std::deque<Job> queue_;  // guarded by mutex_
    bool stopping_ = false;  // guarded by mutex_

    std::thread thread_;
};

}  // namespace cairn::raft
