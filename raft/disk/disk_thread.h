// The only thread that waits for the disk's log writes ("cairn-disk"). While one append is synced,
// batches gather for the next one. Released segments are recycled one at a time between appends:
// each can take milliseconds.
//
// A failed write or sync ends the process, because durability can't be guaranteed any more. A full
// disk doesn't. Space for the next segment is reserved ahead, also under load, while at least half
// of the current one is free. If there is none, is_full() is true until there is, and the rest of
// the current segment remains for writes that free space. When that is used up too, appends wait,
// and releases behind them are done first. They also wait while a copy-on-write file system has no
// room to overwrite the segment, and while the log is damaged.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <variant>
#include <vector>

#include "raft/base/statistics.h"
#include "raft/core/storage.h"
#include "raft/disk/wal.h"

namespace cairn::raft {

struct Persisted {
    GroupId group = 0;
    Sequence sequence = 0;
};

// For metrics.
struct DiskStatistics {
    std::uint64_t batches = 0;
    DurationFigures append_durations;  // of writes with one sync each, for one or more batches
    WalFigures log;
    bool disk_full = false;  // no space for the segment after the current one
};

// Functions that change or check the log are called on the Raft thread and done in order, the
// others on any thread.
class DiskThread final : public Storage {
 public:
    // Called on the disk thread with the newest durable batch of each group.
    using Report = std::function<void(const std::vector<Persisted>&)>;
    // Called once, on the disk thread, with what went wrong. The thread then ends.
    using OnFailure = std::function<void(const std::string&)>;

    // Logs the message and ends the process at once.
    static void end_process(const std::string& message);

    DiskThread(std::unique_ptr<Wal> wal, Report report, OnFailure on_failure = end_process);
    ~DiskThread() override { stop(); }

    void submit(PersistBatch batch) override;
    void release(GroupId group, Index first_needed) override;
    void reset_log(GroupId group, Index log_start) override;
    void check_log() override;
    bool is_checking_log() const override { return is_check_queued_ || is_checking_; }
    void set_disk_short(bool is_short) override { is_disk_short_ = is_short; }
    void set_reusable_bytes(std::uint64_t bytes) override { reusable_bytes_ = bytes; }
    void set_log_bytes_max(std::uint64_t bytes, LogLimit limit) override;
    void measure_space() override;
    std::optional<LogSpace> take_space() override;
    std::uint64_t used_bytes() const override { return used_bytes_.value() + unwritten_bytes_; }
    void purge_log(std::uint64_t number) override { purge_number_ = number; }
    LogState log_state() const override { return log_state_.load(); }
    void rewrite_log(std::vector<GroupLog> content) override;
    OldEntries old_entries() const override;
    bool is_full() const override { return disk_full_.load(std::memory_order_relaxed); }
    std::int64_t recent_append_ns() const override {
        return static_cast<std::int64_t>(recent_append_ns_.value());
    }
    // Writes everything submitted, except what a full disk delays, and ends the thread. Later
    // submissions are ignored. May be called again.
    void stop();

    DiskStatistics statistics() const;

 private:
    struct Release {
        GroupId group = 0;
        Index first_needed = 0;
    };
    struct ResetLog {
        GroupId group = 0;
        Index log_start = 0;
    };
    struct CheckLog {};
    struct RewriteLog {
        std::vector<GroupLog> content;
    };
    using Job = std::variant<PersistBatch, ResetLog, Release, CheckLog, RewriteLog>;

    static bool is_rewrite(const Job& job) { return std::holds_alternative<RewriteLog>(job); }

    void push(Job job);
    void run();
    bool take_queue();
    bool fill_reserve(std::uint64_t bytes);
    void do_some();
    void check();
    void measure_if_wanted();
    void pass_limit();
    void note_old_entries();
    bool append();
    void rewrite();
    bool wait_for_disk();
    bool release_early();
    bool release_now(Release release, std::size_t segments_max);
    void continue_release(std::size_t segments_max);
    void report(std::size_t count);
    void note_log();
    void note_disk_full(bool full);
    void fail(const std::string& message);

    const std::unique_ptr<Wal> wal_;
    const Report report_;
    const OnFailure on_failure_;

    mutable std::mutex mutex_;
    std::condition_variable wake_;
    std::deque<Job> queue_;          // guarded by mutex_
    bool stopping_ = false;          // guarded by mutex_
    OldEntries old_entries_;         // guarded by mutex_
    std::optional<LogSpace> space_;  // guarded by mutex_

    // Used by the disk thread only.
    bool failed_ = false;
    std::string rewrite_error_;                               // the last one that was logged
    std::chrono::steady_clock::time_point reserve_retry_at_;  // when the disk is full
    std::uint64_t reserve_due_bytes_ = 0;
    std::uint64_t noted_segments_ = 0;  // at the last note_old_entries()
    std::deque<Job> taken_;
    std::optional<Release> unfinished_release_;
    std::vector<WalAppend> parts_;

    std::atomic<bool> disk_full_{false};
    std::atomic<bool> is_disk_short_{false};
    std::atomic<std::uint64_t> reusable_bytes_{0};
    std::atomic<std::uint64_t> log_bytes_max_{UINT64_MAX};
    std::atomic<LogLimit> log_limit_{LogLimit::soft};
    std::atomic<std::uint64_t> unwritten_bytes_{0};
    std::atomic<bool> is_measurement_wanted_{false};  // set under mutex_
    std::atomic<bool> is_checking_{false};
    std::atomic<bool> is_check_queued_{false};
    std::atomic<std::uint64_t> purge_number_{0};
    std::atomic<LogState> log_state_{LogState::intact};
    DurationHistogram append_durations_;
    Counter batches_;
    Counter recent_append_ns_;
    Counter segments_;
    Counter file_bytes_;
    Counter written_bytes_;
    Counter used_bytes_;

    std::thread thread_;
};

}  // namespace cairn::raft
