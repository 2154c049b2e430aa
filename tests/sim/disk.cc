#include "tests/sim/disk.h"

#include <algorithm>
#include <utility>

#include "fsm/snapshot/snapshot.h"
#include "fsm/stores/catalog.h"

namespace cairn::sim {

namespace {

constexpr std::int64_t full_retry_ns = 200 * ms;
constexpr std::size_t jobs_max = 1024;
constexpr std::size_t record_overhead_bytes = 80;

// Few snapshots are ever loaded by a node. Other checks deal with files that can't be read.
void check_new_snapshot(raft::SnapshotStore& store) {
    raft::SnapshotFailure unreadable;
    const std::unique_ptr<raft::SnapshotReader> reader = store.open_latest(unreadable);
    std::string content;
    if (reader == nullptr || !reader->read(0, reader->content_bytes(), content)) {
        return;
    }
    fsm::SnapshotLoader loader;
    loader.feed(content);
    fsm::LoadFailure failure;
    const bool is_loaded = loader.finish(failure).has_value();
    require(is_loaded, "the snapshot at ", reader->meta().last_included_index,
            " can't be loaded: ", failure.text);
}

}  // namespace

std::uint64_t digest_of(const raft::Entry& entry) {
    std::uint64_t digest = hash_of(entry.payload.view());
    for (const std::uint64_t word :
         {entry.index, entry.term, static_cast<std::uint64_t>(entry.stamp_ns),
          static_cast<std::uint64_t>(entry.kind)}) {
        digest = mix(digest ^ word);
    }
    return digest;
}

bool Durable::has(raft::Index index, raft::Term term) const {
    if (index <= snapshot_index) {
        return true;
    }
    const auto found = entries.find(index);
    return found != entries.end() && found->second.term == term;
}

// About.
std::size_t bytes_of(const raft::WalAppend& part) {
    std::size_t bytes = 2 * record_overhead_bytes;
    for (const raft::Entry& entry : part.entries) {
        bytes += entry.payload.size() + record_overhead_bytes;
    }
    return bytes;
}

void Durable::take(const raft::WalAppend& part) {
    if (part.hard_state) {
        hard_state = *part.hard_state;
    }
    if (part.log_start) {
        entries.clear();
    }
    for (const raft::Entry& entry : part.entries) {
        entries.erase(entries.lower_bound(entry.index), entries.end());
        entries[entry.index] = {entry.term, digest_of(entry)};
    }
}

void DurableDisk::take(std::span<const raft::WalAppend> parts) {
    begun_append_bytes = 0;
    last_append_bytes = 0;
    for (const raft::WalAppend& part : parts) {
        last_append_bytes += bytes_of(part);
        stores[part.group].take(part);
    }
}

std::vector<raft::WalAppend> SimStorage::Rewrite::parts() const {
    std::vector<raft::WalAppend> all;
    for (const raft::GroupLog& log : logs) {
        all.push_back({log.group, log.hard_state, log.log_start, log.entries});
    }
    return all;
}

SimStorage::SimStorage(std::unique_ptr<raft::Wal> wal, DurableDisk& durable, Trace& trace,
                       const Swarm& swarm, Random random, Schedule schedule,
                       OnPersisted on_persisted, DiskFailure& failure)
    : wal_(std::move(wal)),
      durable_(durable),
      trace_(trace),
      swarm_(swarm),
      random_(random),
      schedule_(std::move(schedule)),
      on_persisted_(std::move(on_persisted)),
      failure_(failure) {
    pump();
}

void SimStorage::submit(raft::PersistBatch batch) {
    if (reports_too_early_) {
        schedule_(0, [this, group = batch.group, sequence = batch.sequence] {
            on_persisted_(group, sequence);
        });
    }
    unwritten_bytes_ += batch.entry_bytes();
    jobs_.emplace_back(std::move(batch));
    pump();
}

void SimStorage::release(raft::GroupId group, raft::Index first_needed) {
    jobs_.emplace_back(Release{group, first_needed});
    pump();
}

void SimStorage::reset_log(raft::GroupId group, raft::Index log_start) {
    jobs_.emplace_back(Reset{group, log_start});
    pump();
}

void SimStorage::check_log() {
    check_wanted_ = true;
    pump();
}

// The real disk thread also tries its reserve again after each check.
void SimStorage::set_log_bytes_max(std::uint64_t bytes, raft::LogLimit limit) {
    wal_->set_file_bytes_max(bytes, limit);
    reserve_wanted_ = reserve_wanted_ || limit == raft::LogLimit::hard;
}

void SimStorage::measure_space() {
    space_ = wal_->measure_space();
    old_entries_ = wal_->old_entries();
}

void SimStorage::rewrite_log(std::vector<raft::GroupLog> logs) {
    log_state_ = raft::LogState::rewriting;
    jobs_.emplace_back(Rewrite{std::move(logs)});
    pump();
}

std::int64_t SimStorage::latency() {
    std::int64_t latency_ns = swarm_.write_ns / 2 + random_.around(swarm_.write_ns / 2);
    if (random_.chance(swarm_.slow_write_of_10000)) {
        latency_ns += random_.around(200 * ms);
    }
    return latency_ns + std::exchange(stall_ns_, 0);
}

void SimStorage::stall(std::int64_t until_ns, std::int64_t now_ns) {
    stall_ns_ = std::max<std::int64_t>(until_ns - now_ns, 0);
}

void SimStorage::pump() {
    if (!busy_ && !failed_ && (!jobs_.empty() || reserve_wanted_ || check_wanted_)) {
        gather_parts();
        begin(latency());
    }
}

void SimStorage::begin(std::int64_t delay_ns) {
    busy_ = true;
    schedule_(delay_ns, [this] { work(); });
}

// The jobs at the head that one append takes; none when a release comes first.
void SimStorage::gather_parts() {
    parts_.clear();
    for (const Job& job : jobs_) {
        raft::WalAppend part;
        if (const auto* batch = std::get_if<raft::PersistBatch>(&job)) {
            part.group = batch->group;
            part.hard_state = batch->hard_state;
            part.entries = batch->entries;
            part.checkpoint = batch->checkpoint;
        } else if (const auto* reset = std::get_if<Reset>(&job)) {
            part.group = reset->group;
            part.log_start = reset->log_start;
        } else {
            break;
        }
        parts_.push_back(part);
    }
    taken_ = parts_.size();
}

void SimStorage::work() {
    busy_ = false;
    if (std::exchange(check_wanted_, false)) {
        // A step ends with its segment, and a long log has hundreds of these tiny ones.
        for (std::uint64_t step = 0; step <= wal_->figures().segments / 32; ++step) {
            wal_->check(swarm_.segment_bytes / 2);
        }
        if (!wal_->purge(purge_number_, swarm_.segment_bytes) && wal_->failed()) {
            failed_ = true;
            return failure_.on_disk_failed();
        }
        old_entries_ = wal_->old_entries();
        if (old_entries_.finished_purge != 0) {
            trace_.sometimes("log purged");
        }
        ++check_count_;
    }
    if (const auto job = find_rewrite(); job != jobs_.end()) {
        rewrite(job);
    } else if (jobs_.empty()) {
        fill_reserve();
    } else if (auto* release = std::get_if<Release>(&jobs_.front())) {
        if (!release_now(*release)) {
            return;
        }
        jobs_.pop_front();
    } else if (!append()) {
        if (!failed_) {
            note_damage();
            release_early();
            gather_parts();
            begin(full_retry_ns);
        }
        return;
    }
    note_damage();
    pump();
}

std::deque<SimStorage::Job>::iterator SimStorage::find_rewrite() {
    return std::ranges::find_if(
        jobs_, [](const Job& job) { return std::holds_alternative<Rewrite>(job); });
}

void SimStorage::rewrite(const std::deque<Job>::iterator& job) {
    const std::vector<raft::WalAppend> parts = std::get<Rewrite>(*job).parts();
    const raft::IoResult<void> rewritten = wal_->rewrite(parts);
    log_state_ = rewritten ? raft::LogState::intact : raft::LogState::damaged;
    if (wal_->failed()) {
        failed_ = true;
        failure_.on_disk_failed();
    } else if (rewritten) {
        trace_.sometimes("log rewritten");
        durable_.take(parts);
        reserve_wanted_ = true;
        report(static_cast<std::size_t>(job - jobs_.begin()) + 1);
    } else {
        note_full(full_ || raft::is_disk_full(rewritten.error()));
        jobs_.erase(job);
    }
}

void SimStorage::note_damage() {
    if (log_state_ == raft::LogState::intact && !wal_->damage().empty()) {
        log_state_ = raft::LogState::damaged;
    }
}

bool SimStorage::append() {
    durable_.begun_append_bytes = 0;
    for (const raft::WalAppend& part : parts_) {
        durable_.begun_append_bytes += bytes_of(part);
    }
    const raft::IoResult<void> appended = wal_->append(parts_);
    if (!appended) {
        if (wal_->failed()) {
            failed_ = true;
            failure_.on_disk_failed();
        } else if (wal_->damage().empty()) {
            note_full(true);
        }
        return false;
    }
    durable_.take(parts_);
    fill_reserve();
    report(taken_);
    return !failed_;
}

// The first `count` jobs are durable.
void SimStorage::report(std::size_t count) {
    std::map<raft::GroupId, raft::Sequence> newest;
    for (std::size_t i = 0; i < count; ++i) {
        if (const auto* batch = std::get_if<raft::PersistBatch>(&jobs_.front())) {
            newest[batch->group] = batch->sequence;
            unwritten_bytes_ -= batch->entry_bytes();
        }
        jobs_.pop_front();
    }
    if (!newest.empty() && !failed_ && !reports_too_early_) {
        schedule_(random_.between(0, 20 * us), [this, newest] {
            for (const auto& [group, sequence] : newest) {
                on_persisted_(group, sequence);
            }
        });
    }
}

bool SimStorage::release_now(Release& release) {
    (void)wal_->release(release.group, release.first_needed);
    if (wal_->failed()) {
        failed_ = true;
        failure_.on_disk_failed();
        return false;
    }
    // A leader that hasn't deleted the store yet may still count what this node has acknowledged.
    if (release.first_needed != raft::release_all) {
        auto& entries = durable_.stores[release.group].entries;
        entries.erase(entries.begin(), entries.lower_bound(release.first_needed));
    }
    release.first_needed = 0;
    return true;
}

void SimStorage::release_early() {
    for (Job& job : jobs_) {
        if (std::holds_alternative<Reset>(job)) {
            return;
        }
        if (auto* release = std::get_if<Release>(&job);
            release != nullptr && release->first_needed != raft::release_all) {
            if (!release_now(*release)) {
                return;
            }
        }
    }
}

void SimStorage::fill_reserve() {
    const raft::IoResult<bool> made = wal_->prepare_reserve(8U << 10);
    if (wal_->failed()) {
        failed_ = true;
        failure_.on_disk_failed();
        return;
    }
    reserve_wanted_ = made && !*made;
    if (!wal_->damage().empty()) {
        return;
    }
    if (!made) {
        note_full(true);
        schedule_(full_retry_ns, [this] {
            reserve_wanted_ = true;
            pump();
        });
    } else if (*made) {
        note_full(false);
    }
}

void SimStorage::note_full(bool full) {
    if (full && !full_) {
        trace_.sometimes("disk full");
    }
    full_ = full;
}

void SimStorage::run_what_is_under_way() {
    if (const auto job = find_rewrite(); job != jobs_.end() && !failed_) {
        const std::vector<raft::WalAppend> parts = std::get<Rewrite>(*job).parts();
        if (wal_->rewrite(parts)) {
            durable_.take(parts);
        }
    } else if (busy_ && !failed_ && !jobs_.empty() && taken_ > 0) {
        (void)wal_->append(parts_);
    }
}

bool SimRunner::run(std::function<void()> work, std::function<void()> done) {
    if (jobs_.size() >= jobs_max) {
        return false;
    }
    jobs_.push_back({std::move(work), std::move(done)});
    pump();
    return true;
}

void SimRunner::pump() {
    if (busy_ || jobs_.empty()) {
        return;
    }
    busy_ = true;
    schedule_(swarm_.write_ns / 2 + random_.around(swarm_.write_ns), [this] {
        busy_ = false;
        Job job = std::move(jobs_.front());
        jobs_.pop_front();
        job.work();
        const raft::SnapshotFile* const latest = store_->latest();
        if (latest != nullptr && latest->meta.last_included_index > durable_.snapshot_index) {
            durable_.snapshot_index = latest->meta.last_included_index;
            check_new_snapshot(*store_);
        }
        schedule_(0, job.done);
        pump();
    });
}

void SimRunner::run_what_is_under_way() {
    if (busy_) {
        jobs_.front().work();
    }
}

}  // namespace cairn::sim
