// A thread that runs jobs one after the other, with a bounded queue. The first job starts it.
//
// A job should do a bounded amount of work, because stop() waits for it.
#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <mutex>
#include <optional>
#include <utility>

#include <boost/asio/post.hpp>
#include <boost/asio/thread_pool.hpp>
#include <pthread.h>

namespace cairn::raft {

class JobThread {
 public:
    // `name` has static storage. `jobs_max` includes the job that runs.
    JobThread(const char* name, std::size_t jobs_max) : name_(name), jobs_max_(jobs_max) {}

    // For any thread; never waits. Drops the job and returns false at the limit, or after stop().
    bool submit(std::function<void()> job) {
        const std::lock_guard lock(mutex_);
        if (is_stopped_ || jobs_ >= jobs_max_) {
            return false;
        }
        if (!thread_) {
            thread_.emplace(1);
            boost::asio::post(*thread_, [this] { pthread_setname_np(pthread_self(), name_); });
        }
        ++jobs_;
        boost::asio::post(*thread_, [this, job = std::move(job)] {
            job();
            --jobs_;
        });
        return true;
    }

    // Waits for the current job and drops the others. It may be called again, but not by a job.
    void stop() {
        std::unique_lock lock(mutex_);
        is_stopped_ = true;
        if (thread_) {
            thread_->stop();
        }
        lock.unlock();
        thread_.reset();
    }

 private:
    const char* const name_;
    const std::size_t jobs_max_;
    std::atomic<std::size_t> jobs_ = 0;
    std::mutex mutex_;
    bool is_stopped_ = false;                         // guarded by mutex_
    std::optional<boost::asio::thread_pool> thread_;  // last, because its jobs use the others
};

}  // namespace cairn::raft
