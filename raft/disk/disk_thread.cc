#include "raft/disk/disk_thread.h"

#include <algorithm>
#include <cstdlib>
#include <iterator>
#include <map>
#include <utility>

#include <pthread.h>
#include <spdlog/spdlog.h>

namespace cairn::raft {
namespace {

using std::chrono::steady_clock;

// The size of one append, roughly, so that no batch waits for too much.
constexpr std::uint64_t append_bytes_max = 16U << 20;
// A reserve is filled in steps, so that a new batch waits for one step at most.
constexpr std::uint64_t reserve_step_bytes = 512U << 10;
// Under load, this much of a reserve is filled for every appended byte.
constexpr std::uint64_t reserve_bytes_per_byte = 2;
constexpr auto disk_full_retry = std::chrono::milliseconds(200);
// A check delays the next append by the time for reading this much.
constexpr std::uint64_t check_step_bytes = 1U << 20;

}  // namespace

DiskThread::DiskThread(std::unique_ptr<Wal> wal, Report report, OnFailure on_failure)
    : wal_(std::move(wal)), report_(std::move(report)), on_failure_(std::move(on_failure)) {
    note_log();
    thread_ = std::thread([this] { run(); });
}

void DiskThread::end_process(const std::string& message) {
    spdlog::critical(
        "{}; stopping, because writes may no longer be durable: check the disk, then restart this "
        "node",
        message);
    spdlog::default_logger_raw()->flush();
    std::_Exit(1);
}

void DiskThread::submit(PersistBatch batch) {
    unwritten_bytes_ += batch.entry_bytes();
    push(std::move(batch));
}

void DiskThread::release(GroupId group, Index first_needed) {
    push(Release{.group = group, .first_needed = first_needed});
}

void DiskThread::reset_log(GroupId group, Index log_start) {
    push(ResetLog{.group = group, .log_start = log_start});
}

void DiskThread::check_log() {
    if (!is_check_queued_.exchange(true)) {
        push(CheckLog{});
    }
}

void DiskThread::rewrite_log(std::vector<GroupLog> content) {
    log_state_ = LogState::rewriting;
    push(RewriteLog{std::move(content)});
}

OldEntries DiskThread::old_entries() const {
    const std::lock_guard lock(mutex_);
    return old_entries_;
}

void DiskThread::set_log_bytes_max(std::uint64_t bytes, LogLimit limit) {
    log_bytes_max_ = bytes;
    log_limit_ = limit;
}

void DiskThread::measure_space() {
    {
        const std::lock_guard lock(mutex_);
        is_measurement_wanted_ = true;
    }
    wake_.notify_one();
}

std::optional<LogSpace> DiskThread::take_space() {
    const std::lock_guard lock(mutex_);
    return std::exchange(space_, std::nullopt);
}

// The queue is bounded by how much the core lets wait for the disk.
void DiskThread::push(Job job) {
    {
        const std::lock_guard lock(mutex_);
        if (stopping_) {
            return;
        }
        queue_.push_back(std::move(job));
    }
    wake_.notify_one();
}

void DiskThread::stop() {
    {
        const std::lock_guard lock(mutex_);
        stopping_ = true;
        wake_.notify_one();
    }
    if (thread_.joinable()) {
        thread_.join();
    }
}

DiskStatistics DiskThread::statistics() const {
    return {.batches = batches_.value(),
            .append_durations = append_durations_.figures(),
            .log = {.segments = segments_.value(),
                    .file_bytes = file_bytes_.value(),
                    .written_bytes = written_bytes_.value()},
            .disk_full = is_full()};
}

void DiskThread::run() {
    pthread_setname_np(pthread_self(), "cairn-disk");
    while (!failed_ && (!taken_.empty() || take_queue())) {
        do_some();
        continue_release(1);
        measure_if_wanted();
    }
    continue_release(SIZE_MAX);
}

// Waits for jobs and takes all of them. Recycles segments and fills a reserve until they come.
// Returns false when the thread must end.
bool DiskThread::take_queue() {
    bool reserve_wanted = true;
    while (!failed_) {
        {
            std::unique_lock lock(mutex_);
            const auto ready = [this] {
                return stopping_ || !queue_.empty() || is_measurement_wanted_;
            };
            if (!reserve_wanted) {
                if (is_full()) {
                    wake_.wait_for(lock, disk_full_retry, ready);
                } else {
                    wake_.wait(lock, ready);
                }
            }
            if (!queue_.empty()) {
                taken_.swap(queue_);
                return true;
            }
            if (stopping_) {
                return false;
            }
        }
        measure_if_wanted();
        if (unfinished_release_) {
            continue_release(1);
        } else {
            reserve_wanted = fill_reserve(reserve_step_bytes);
        }
    }
    return false;
}

// Returns whether the reserve is incomplete. Does nothing for a while after the disk was full.
bool DiskThread::fill_reserve(std::uint64_t bytes) {
    const auto now = steady_clock::now();
    if (is_full() && now < reserve_retry_at_) {
        return false;
    }
    pass_limit();
    const IoResult<bool> made = wal_->prepare_reserve(bytes);
    if (wal_->failed()) {
        fail("can't create a segment of the Raft log: " + made.error().message());
        return false;
    }
    note_log();
    if (!wal_->damage().empty()) {
        return false;
    }
    if (!made) {
        note_disk_full(true);
        reserve_retry_at_ = now + disk_full_retry;
        return false;
    }
    if (*made) {
        note_disk_full(false);
    }
    return !*made;
}

// One append of the first jobs in taken_, or one other job.
void DiskThread::do_some() {
    if (log_state() == LogState::rewriting && std::ranges::any_of(taken_, is_rewrite)) {
        rewrite();
        return;
    }
    if (std::holds_alternative<CheckLog>(taken_.front())) {
        taken_.pop_front();
        check();
        return;
    }
    if (const auto* release = std::get_if<Release>(&taken_.front())) {
        release_now(*release, 0);
        taken_.pop_front();
        return;
    }
    parts_.clear();
    std::uint64_t bytes = 0;
    for (const Job& job : taken_) {
        WalAppend part;
        if (const auto* batch = std::get_if<PersistBatch>(&job)) {
            part.group = batch->group;
            part.hard_state = batch->hard_state;
            part.entries = batch->entries;
            part.checkpoint = batch->checkpoint;
            bytes += batch->entry_bytes();
        } else if (const auto* reset = std::get_if<ResetLog>(&job)) {
            part.group = reset->group;
            part.log_start = reset->log_start;
        } else {
            break;
        }
        if (!parts_.empty() && bytes > append_bytes_max) {
            break;
        }
        parts_.push_back(part);
    }
    if (!append()) {
        return;
    }
    report(parts_.size());
    // There may never be an idle moment, so load fills the segment that it will need.
    reserve_due_bytes_ += reserve_bytes_per_byte * bytes;
    if (reserve_due_bytes_ >= reserve_step_bytes || is_full()) {
        fill_reserve(std::max(std::exchange(reserve_due_bytes_, 0), reserve_step_bytes));
    }
}

void DiskThread::check() {
    is_checking_ = true;
    is_check_queued_ = false;
    wal_->set_disk_short(is_disk_short_);
    wal_->set_reusable_bytes(reusable_bytes_);
    wal_->check(check_step_bytes);
    // The next check repeats a step that a full disk has prevented.
    if (const IoResult<void> purged = wal_->purge(purge_number_, check_step_bytes);
        wal_->failed()) {
        return fail("can't replace the files of the Raft log: " + purged.error().message());
    }
    note_log();
    is_checking_ = false;
    note_old_entries();
}

void DiskThread::measure_if_wanted() {
    if (!is_measurement_wanted_.load(std::memory_order_relaxed)) {
        return;
    }
    is_measurement_wanted_ = false;
    if (segments_.value() != noted_segments_) {
        note_old_entries();
    }
    const LogSpace space = wal_->measure_space();
    const std::lock_guard lock(mutex_);
    space_ = space;
}

void DiskThread::pass_limit() {
    wal_->set_file_bytes_max(log_bytes_max_, log_limit_);
}

void DiskThread::note_old_entries() {
    noted_segments_ = segments_.value();
    OldEntries old = wal_->old_entries();
    const std::lock_guard lock(mutex_);
    std::swap(old_entries_, old);
}

// Appends parts_. Returns whether they are durable.
bool DiskThread::append() {
    while (true) {
        pass_limit();  // no check runs while an append waits
        const auto start = steady_clock::now();
        const IoResult<void> appended = wal_->append(parts_);
        if (appended) {
            const std::int64_t ns = std::chrono::nanoseconds(steady_clock::now() - start).count();
            append_durations_.observe(ns);
            // A moving average of about eight appends.
            const std::uint64_t before = recent_append_ns_.value();
            const auto now = static_cast<std::uint64_t>(ns);
            recent_append_ns_.set(before == 0 ? now : before - before / 8 + now / 8);
            note_log();
            return true;
        }
        if (wal_->failed()) {
            fail("can't write to the Raft log: " + appended.error().message());
            return false;
        }
        if (unfinished_release_) {
            if (!release_now(*unfinished_release_, SIZE_MAX)) {
                return false;
            }
            continue;
        }
        note_log();
        if (wal_->damage().empty()) {
            note_disk_full(true);
            note_old_entries();  // the node must learn which snapshots would free space
        }
        measure_if_wanted();
        if (!wait_for_disk() || std::ranges::any_of(taken_, is_rewrite) || !release_early()) {
            return false;
        }
    }
}

// A rewrite includes all jobs before it, which may be waiting for it.
void DiskThread::rewrite() {
    const auto job = std::ranges::find_if(taken_, is_rewrite);
    std::vector<WalAppend> parts;
    for (const GroupLog& log : std::get<RewriteLog>(*job).content) {
        parts.push_back({log.group, log.hard_state, log.log_start, log.entries});
    }
    const IoResult<void> rewritten = wal_->rewrite(parts);
    if (wal_->failed()) {
        fail("can't rewrite the Raft log: " + rewritten.error().message());
        return;
    }
    if (rewritten) {
        spdlog::warn("repaired the Raft log from memory");
        rewrite_error_.clear();
        is_check_queued_ = false;
        report(static_cast<std::size_t>(job - taken_.begin()) + 1);
    } else {
        const std::string error = rewritten.error().message();
        if (std::exchange(rewrite_error_, error) != error) {
            spdlog::error("can't repair the Raft log: {}; retrying", error);
        }
        if (is_disk_full(rewritten.error())) {
            note_disk_full(true);
        }
        taken_.erase(job);
    }
    log_state_ = rewritten ? LogState::intact : LogState::damaged;
    note_log();
}

// Waits for room or a rewrite. Returns false when the thread must end.
bool DiskThread::wait_for_disk() {
    std::unique_lock lock(mutex_);
    wake_.wait_for(lock, disk_full_retry,
                   [this] { return stopping_ || std::ranges::any_of(queue_, is_rewrite); });
    if (stopping_) {
        spdlog::error("shutting down while {}: {} batches were not written to the Raft log",
                      wal_->damage().empty() ? "the disk is full" : "the log is damaged",
                      taken_.size() + queue_.size());
        taken_.clear();
        queue_.clear();
        return false;
    }
    // At the end, so that parts_ still points to the same entries.
    std::move(queue_.begin(), queue_.end(), std::back_inserter(taken_));
    queue_.clear();
    return true;
}

// Does the releases behind an append that waits for space: they concern older entries, and may free
// the space. One behind a reset of the log has to wait for that.
bool DiskThread::release_early() {
    for (Job& job : taken_) {
        if (std::holds_alternative<ResetLog>(job)) {
            break;
        }
        // The group's last batches may be among those that wait.
        if (auto* release = std::get_if<Release>(&job);
            release != nullptr && release->first_needed != release_all) {
            if (!release_now(*release, SIZE_MAX)) {
                return false;
            }
            release->first_needed = 0;  // done
        }
    }
    return true;
}

void DiskThread::continue_release(std::size_t segments_max) {
    if (unfinished_release_ && !failed_) {
        release_now(*unfinished_release_, segments_max);
    }
}

bool DiskThread::release_now(Release release, std::size_t segments_max) {
    const IoResult<bool> released =
        wal_->release(release.group, release.first_needed, segments_max);
    unfinished_release_ = released && !*released ? std::optional(release) : std::nullopt;
    if (wal_->failed()) {
        fail("can't recycle a segment of the Raft log: " + released.error().message());
    }
    note_log();
    return !failed_;
}

// The first `count` jobs of taken_ are durable.
void DiskThread::report(std::size_t count) {
    std::map<GroupId, Sequence> newest;
    for (; count > 0; --count) {
        if (const auto* batch = std::get_if<PersistBatch>(&taken_.front())) {
            newest[batch->group] = batch->sequence;
            batches_.add();
            unwritten_bytes_ -= batch->entry_bytes();
        }
        taken_.pop_front();
    }
    std::vector<Persisted> persisted;
    persisted.reserve(newest.size());
    for (const auto& [group, sequence] : newest) {
        persisted.push_back({.group = group, .sequence = sequence});
    }
    if (!persisted.empty()) {
        report_(persisted);
    }
}

void DiskThread::note_log() {
    LogState intact = LogState::intact;
    if (!wal_->damage().empty() && log_state_.compare_exchange_strong(intact, LogState::damaged)) {
        spdlog::error("the Raft log is damaged: {}", wal_->damage());
    }
    const WalFigures log = wal_->figures();
    segments_.set(log.segments);
    file_bytes_.set(log.file_bytes);
    written_bytes_.set(log.written_bytes);
    used_bytes_.set(log.used_bytes);
}

void DiskThread::note_disk_full(bool full) {
    if (disk_full_.exchange(full, std::memory_order_relaxed) == full) {
        return;
    }
    if (full) {
        spdlog::error(
            "the disk is full: no space for the next segment of the Raft log; writes go on only "
            "while a majority of the nodes has space");
    } else {
        spdlog::info("the disk has space for the next segment of the Raft log again");
    }
}

void DiskThread::fail(const std::string& message) {
    failed_ = true;
    {
        const std::lock_guard lock(mutex_);
        stopping_ = true;
        queue_.clear();
    }
    on_failure_(message);
}

}  // namespace cairn::raft
