#include "server/store/history/history_keeper.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include <spdlog/spdlog.h>

#include "cairn/server/v1/command.pb.h"
#include "fsm/history/redo.h"
#include "server/base/duration.h"
#include "server/store/history/memory_expiry.h"

namespace cairn::server {

namespace {

// While the history thread keeps up, its jobs are short, because requests may wait for its core.
constexpr std::size_t history_batch_bytes_min = std::size_t{64} << 10;
constexpr std::size_t history_batch_bytes_max = std::size_t{512} << 10;

constexpr std::int64_t history_flush_interval_ns = 250 * ns_per_ms;
constexpr std::int64_t history_stuck_ns = 3 * ns_per_s;
// After this time without a change, a store seals its newest file unless the index is this small.
constexpr std::int64_t history_idle_ns = 10 * ns_per_s;
constexpr std::uint64_t idle_index_bytes_max = std::uint64_t{8} << 10;

// A new store starts with a snapshot of entry 1, which has no events: its history lacks nothing.
fsm::TimedCursor beginning_at(fsm::Index index, std::int64_t utc_ns) {
    return {{index == 1 ? 0 : index}, utc_ns};
}

}  // namespace

HistoryKeeper::HistoryKeeper(StoreState& state, DiskHistoryOptions options, Clock& clock,
                             std::function<void()> request_turn, Start start)
    : state_(state),
      options_(std::move(options)),
      clock_(clock),
      request_turn_(std::move(request_turn)),
      start_(start),
      archive_(std::make_shared<history::Archive>(options_.archive)),
      now_ns_(clock.steady_ns()) {
    const fsm::TimedCursor first =
        beginning_at(state.summary().applied_index(), state.summary().utc_ns());
    status_.oldest = status_.oldest_readable = pending_.after = pending_.last = first;
    retention_.erased_index = state.summary().forgotten_index();
    if (is_on()) {
        ++unreported_holes_;
        const auto open = [first, start](history::Archive& archive) {
            archive.open(first);
            if (start == Start::from_state) {
                archive.truncate(first);
            }
        };
        submit(open, [this] { --unreported_holes_; });
    }
}

void HistoryKeeper::end_replay() {
    now_ns_ = clock_.steady_ns();
    seal();
    start_ = Start::from_state;
    if (is_on()) {
        truncate();
    }
}

void HistoryKeeper::truncate() {
    ++unreported_holes_;
    submit([end = pending_.last](history::Archive& archive) { archive.truncate(end); },
           [this] { --unreported_holes_; });
}

void HistoryKeeper::on_applied(const fsm::StateMachine& data, std::string_view command) {
    if (pending_.after.time_ns == 0) {
        pending_.after.time_ns = state_.summary().utc_ns();
    }
    if (!data.has_side_effects()) {
        return;
    }
    const bool sets_clock =
        !command.empty() && (has_leaped_ || state_.summary().utc_offset_ns() != utc_offset_ns_);
    const std::string clock_step = sets_clock ? record_clock_step(command) : "";
    if (is_on()) {
        const std::size_t bytes = pending_.side_effects.size();
        const std::int64_t utc_ns =
            fsm::utc_of(state_.summary().time_ns(), state_.summary().utc_offset_ns());
        history::append_record(
            history::record_of_side_effects(state_.summary().applied_index(), utc_ns),
            fsm::Redo::side_effects_of(data, command) + clock_step, pending_.side_effects);
        pending_bytes_ += pending_.side_effects.size() - bytes;
    }
}

// Returns a serialized SideEffects with the step. Protobuf merges messages that are concatenated.
std::string HistoryKeeper::record_clock_step(std::string_view command) {
    v1::SideEffects effects;
    v1::ClockStep& step = *effects.mutable_clock_step();
    step.set_index(state_.summary().applied_index());
    step.set_before_ns(
        utc_offset_ns_ == 0 ? 0 : fsm::utc_of(state_.summary().time_ns(), utc_offset_ns_));
    step.set_after_ns(state_.summary().utc_ns());
    if (v1::Command parsed; parsed.ParseFromString(std::string(command))) {
        step.set_cause(parsed.clock().cause());
    }
    utc_offset_ns_ = state_.summary().utc_offset_ns();
    has_leaped_ = false;
    timeline_.add(step);
    pending_.timeline.add(step);
    return effects.SerializeAsString();
}

void HistoryKeeper::append(std::shared_ptr<const std::vector<fsm::Event>> events,
                           std::size_t bytes) {
    if (!is_on()) {
        return;
    }
    pending_.last = {{state_.summary().applied_index()}, state_.summary().utc_ns()};
    if (events) {
        pending_bytes_ += sizeof(fsm::Event) * (events->capacity() - events->size() + 1);
        pending_bytes_ += bytes;
        pending_.events.push_back(std::move(events));
    }
    if (start_ == Start::replaying) {
        if (status_.refused_writes != 0) {  // the disk is full
            pending_ = {pending_.last, pending_.last};
        }
        flush();
    }
}

void HistoryKeeper::skip_to(fsm::Index index, std::int64_t utc_ns) {
    has_leaped_ = utc_ns == 0;
    utc_offset_ns_ = has_leaped_ ? 0 : state_.summary().utc_offset_ns();
    if (is_on()) {
        flush();
        pending_.after = pending_.last = beginning_at(index, utc_ns);
        if (std::exchange(start_, Start::from_state) == Start::without_data) {
            truncate();
        }
        flush(true);
    }
}

void HistoryKeeper::turn(std::int64_t now_ns, fsm::Index inherited_index) {
    now_ns_ = now_ns;
    inherited_index_ = inherited_index;
    if (!is_on()) {
        // This deletes the files of an earlier run, which a refused start must not do.
        if (options_.runner.run && !std::exchange(has_deleted_files_, true)) {
            submit([end = pending_.last](history::Archive& archive) { archive.open(end); }, [] {});
        }
        return;
    }
    if (std::exchange(progress_, archive_->progress()) != progress_) {
        progress_ns_ = now_ns;
    }
    const fsm::Index erased_index = std::max(state_.summary().forgotten_index(), inherited_index);
    const bool erases = std::exchange(retention_.erased_index, erased_index) != erased_index;
    const bool is_idle = pending_.last.place == pending_.after.place;
    const std::int64_t interval_ns =
        is_idle ? options_.idle_interval_ns : history_flush_interval_ns;
    const std::size_t batch_bytes = jobs_ == 0 ? history_batch_bytes_min : history_batch_bytes_max;
    if (is_stuck() && backlog_bytes() > backlog_bytes_max_) {
        if (!std::exchange(has_dropped_, true)) {
            spdlog::warn("the history is shorter: its files can't be written fast enough");
        }
        pending_ = {pending_.last, pending_.last};
        pending_bytes_ = 0;
    } else if (erases || (is_allowance_urgent_ && submitted_bytes_.empty()) ||
               pending_bytes_ >= batch_bytes ||
               (jobs_ == 0 && now_ns - flushed_ns_ >= interval_ns)) {
        flush();
    }
}

std::int64_t HistoryKeeper::log_time_ns() const {
    return std::max(state_.summary().time_ns(), log_offset_ns_ ? now_ns_ + *log_offset_ns_ : 0);
}

std::int64_t HistoryKeeper::present_utc_ns() const {
    return fsm::utc_of(log_time_ns(), state_.summary().utc_offset_ns());
}

void HistoryKeeper::expire(std::int64_t present_ns) {
    log_offset_ns_ = present_ns - now_ns_;
    const history::ArchiveOptions& ages = options_.archive;
    fsm::StateMachine* const data = state_.data();
    if (ages.readable_ns == 0 || data == nullptr) {
        return;
    }
    if (const fsm::Index last = last_too_old(*data, {timeline_, log_time_ns(), ages.readable_ns})) {
        data->drop_events_until(last);
    }
    if (present_ns >= next_expiring_ns_) {
        next_expiring_ns_ = present_ns + (ages.readable_ns - ages.lasting_ns()) / 4;
        expiring_index_ = last_too_old(*data, {timeline_, log_time_ns(), ages.lasting_ns()});
    }
}

void HistoryKeeper::hide_expired(std::vector<fsm::PastValue>& versions) const {
    if (const std::int64_t readable_ns = options_.archive.readable_ns; readable_ns != 0) {
        remove_too_old(state_.summary(), {timeline_, log_time_ns(), readable_ns}, versions);
    }
}

std::int64_t HistoryKeeper::next_turn_ns() const {
    if (!is_on()) {
        return next_turn::never;
    }
    if (pending_.last.place != pending_.after.place) {
        return flushed_ns_ + history_flush_interval_ns;
    }
    if (status_.index_bytes > idle_index_bytes_max || status_.has_work) {
        return flushed_ns_ + options_.idle_interval_ns;
    }
    return flushed_ns_ + std::max(options_.idle_interval_ns, options_.archive.recent_ns() / 100);
}

void HistoryKeeper::set_allowance(const history::Allowance& allowance) {
    allowance_ = allowance;
    const bool resumes = retention_.allowance.disk_bytes == 0 && allowance.disk_bytes > 0;
    is_allowance_urgent_ = resumes || status_.bytes > allowance.disk_bytes ||
                           status_.old_bytes > allowance.old_bytes ||
                           status_.index_bytes > allowance.index_bytes;
    if (is_allowance_urgent_) {
        request_turn_();
    }
}

void HistoryKeeper::seal() {
    if (is_on() && !is_stuck()) {
        pending_.seals = true;
        flush();
    }
}

bool HistoryKeeper::run(std::function<void(history::Archive&)> work, std::function<void()> done) {
    if (pending_.last.place != pending_.after.place || has_dropped_) {
        flush();
    }
    submit(
        [work = std::move(work), utc_ns = present_utc_ns()](history::Archive& archive) {
            archive.expire(utc_ns);
            work(archive);
        },
        std::move(done));
    return true;
}

void HistoryKeeper::flush(bool is_after_hole) {
    const std::size_t holes = std::exchange(has_dropped_, false) || is_after_hole ? 1 : 0;
    const std::size_t seals = pending_.seals ? 1 : 0;
    unreported_holes_ += holes;
    seals_ += seals;
    flushed_ns_ = now_ns_;
    submitted_bytes_.push_back(std::exchange(pending_bytes_, 0));
    retention_.allowance = allowance_;
    retention_.may_digest = state_.summary().version() >= fsm::digests_version;
    is_allowance_urgent_ = false;
    changed_ns_ = pending_.last.place == pending_.after.place && holes == 0 ? changed_ns_ : now_ns_;
    // The wall clock has no say, because one that is ahead would delete the history.
    retention_.utc_ns = fsm::utc_of(pending_.last.time_ns, now_ns_ - changed_ns_);
    if (now_ns_ - changed_ns_ >= history_idle_ns) {
        retention_.allowance.index_bytes = std::min(allowance_.index_bytes, idle_index_bytes_max);
    }
    // Reads do this themselves. Here it only keeps the status current, which can take a disk read.
    const bool expires = now_ns_ - expired_ns_ >= options_.idle_interval_ns;
    expired_ns_ = expires ? now_ns_ : expired_ns_;
    auto applied =
        std::make_shared<history::Applied>(std::exchange(pending_, {pending_.last, pending_.last}));
    submit(
        [applied, retention = retention_, start = start_, expires,
         utc_ns = present_utc_ns()](history::Archive& archive) {
            archive.append(std::exchange(*applied, {}));  // this thread also frees the events
            if (start != Start::replaying) {  // it doesn't know the present, and may be refused
                archive.retain(retention);
                if (expires) {
                    archive.expire(utc_ns);
                }
            }
        },
        [this, holes, seals] {
            unreported_holes_ -= holes;
            seals_ -= seals;
            submitted_bytes_.pop_front();
        });
}

void HistoryKeeper::submit(std::function<void(history::Archive&)> work,
                           std::function<void()> done) {
    progress_ns_ = jobs_++ == 0 ? clock_.steady_ns() : progress_ns_;
    const auto status = std::make_shared<history::ArchiveStatus>();
    static const JobRunner blocking{[](const JobRunner::Job& job, const JobRunner::Job& on_done) {
        job();
        on_done();
        return true;
    }};
    const JobRunner& runner = start_ == Start::replaying ? blocking : options_.runner;
    runner.run(
        [archive = archive_, work = std::move(work), status] {
            work(*archive);
            *status = archive->status();
        },
        [this, done = std::move(done), status] {
            --jobs_;
            progress_ns_ = clock_.steady_ns();
            if (status->timeline != status_.timeline) {
                timeline_.add(status->timeline);
            }
            status_ = std::move(*status);
            done();
            request_turn_();
        });
}

// The job in progress doesn't count, so that small writes go on during one large deletion.
std::size_t HistoryKeeper::backlog_bytes() const {
    return submitted_bytes_.empty() ? 0
                                    : std::accumulate(submitted_bytes_.begin() + 1,
                                                      submitted_bytes_.end(), pending_bytes_);
}

bool HistoryKeeper::is_stuck() const {
    return jobs_ > 0 && now_ns_ - progress_ns_ > history_stuck_ns;
}

}  // namespace cairn::server
