#include "server/store/history/history_reads.h"

#include <algorithm>
#include <utility>

#include "fsm/work_limit.h"
#include "server/base/duration.h"

namespace cairn::server {

namespace {

// Each holds up to about 2 MiB.
constexpr std::size_t active_reads_max = 6;
constexpr std::ptrdiff_t active_reads_per_user_max = 3;
constexpr fsm::WorkLimit past_work_per_turn(10'000, 2);  // a few milliseconds
constexpr std::size_t past_step_work_min = 100;
constexpr std::int64_t past_expiry_interval_ns = 20 * ns_per_ms;

}  // namespace

Procedure<Failure> HistoryReader::scan(MemoryStep in_memory, DiskStep on_disk) {
    std::size_t& work_left = reads_.work_left_;
    Failure failure = Failure::none;
    while (failure == Failure::none) {
        co_await reads_.procedures_.until(
            [&] { return work_left > 0 && reads_.state_.data() != nullptr; }, read_.deadline_ns);
        if (reads_.procedures_.now_ns() >= read_.deadline_ns) {
            co_return Failure::timeout;
        }
        const fsm::ScanProgress progress = in_memory(*reads_.state_.data(), work_left);
        work_left -= std::min(work_left, past_step_work_min);
        if (progress == fsm::ScanProgress::done) {
            break;
        }
        if (progress == fsm::ScanProgress::needs_disk) {
            failure = co_await read_disk(on_disk);
        }
    }
    co_return failure;
}

Procedure<Failure> HistoryReader::read_disk(DiskStep step) {
    using history::Progress;
    if (!reads_.has_disk()) {
        co_return Failure::too_old;
    }
    const auto progress = std::make_shared<Progress>();
    const auto job = [step, progress](history::Archive& archive) { *progress = step(archive); };
    const history::ArchiveStatus& status = reads_.keeper_.status();
    while (reads_.procedures_.now_ns() < read_.deadline_ns) {
        const fsm::Cursor oldest = status.oldest.place;
        // The step may run a second past the deadline. It is short, and may give the read something
        // to send.
        is_reading_ =
            !co_await reads_.procedures_.offload(reads_.disk_, job, read_.deadline_ns + ns_per_s);
        if (is_reading_) {
            break;
        }
        if (*progress == Progress::done || *progress == Progress::failed) {
            co_return *progress == Progress::done ? Failure::none : Failure::overloaded;
        }
        if (*progress == Progress::too_old) {
            // Meanwhile a hole may have been filled, or a new hole found that the copier hasn't
            // seen yet.
            awaits_copies_ =
                status.oldest.place < oldest || !reads_.keeper_.is_status_current() ||
                (status.missing_after && (reads_.is_copying_ || oldest < status.oldest.place));
            co_return Failure::too_old;
        }
    }
    co_return Failure::timeout;
}

bool HistoryReads::DiskRunner::run(std::function<void(history::Archive&)> work,
                                   std::function<void()> done) {
    if (jobs == active_reads_max) {
        return false;
    }
    ++jobs;
    return keeper.run(std::move(work), [this, done = std::move(done)] {
        --jobs;
        done();
    });
}

void HistoryReads::start(HistoryRead read) {
    const UserId user = read.user;
    waiting_.push(user, std::move(read));
}

std::optional<fsm::DiskReach> HistoryReads::disk_reach() const {
    if (!has_disk()) {
        return std::nullopt;
    }
    const bool may_grow = is_copying_ || !keeper_.is_status_current();
    const fsm::Index oldest = may_grow ? 0 : keeper_.status().oldest_readable.place.index;
    return fsm::DiskReach{std::max(keeper_.erased_index(), oldest), !may_grow};
}

fsm::TimedCursor HistoryReads::oldest() const {
    const fsm::TimedCursor in_memory = state_.oldest_in_memory();
    const fsm::TimedCursor& on_disk = keeper_.status().oldest_readable;
    return keeper_.timeline().with_valid_stamp(
        has_disk() && on_disk.place <= in_memory.place ? on_disk : in_memory);
}

void HistoryReads::turn(std::int64_t now_ns, bool is_copying) {
    is_copying_ = is_copying;
    if (next_turn_ns() == next_turn::never) {
        work_left_ = past_work_per_turn.get();
        return;
    }
    if (now_ns - expired_ns_ >= past_expiry_interval_ns) {
        expired_ns_ = now_ns;
        fail_waiting(now_ns, Failure::timeout);
    }
    if (!is_copying || keeper_.status().oldest.place != parked_at_) {
        parked_at_ = keeper_.status().oldest.place;
        for (HistoryRead& parked : std::exchange(parked_, {})) {
            start(std::move(parked));
        }
    }
    admit();
    has_more_work_ = std::exchange(work_left_, past_work_per_turn.get()) == 0;
}

void HistoryReads::fail_waiting(std::int64_t due_ns, Failure failure) {
    const auto fail_if_due = [due_ns, failure](const HistoryRead& read) {
        if (read.deadline_ns <= due_ns) {
            read.finish(failure);
        }
        return read.deadline_ns <= due_ns;
    };
    waiting_.erase_if(fail_if_due);
    std::erase_if(parked_, fail_if_due);
}

void HistoryReads::admit() {
    if (active_.size() >= active_reads_max) {
        return;
    }
    bool lacks_permit = false;
    waiting_.serve([&](UserId user, HistoryRead& first) {
        const auto is_own = [user](const HistoryReader& active) {
            return active.read_.user == user;
        };
        if (active_.size() >= active_reads_max ||
            std::ranges::count_if(active_, is_own) >= active_reads_per_user_max) {
            return false;
        }
        lacks_permit = !permits_.try_acquire(next_permit_);
        if (!lacks_permit) {
            const auto reader =
                active_.emplace(active_.end(), *this, std::move(first), std::move(next_permit_));
            procedures_.spawn(run(reader), [this, reader] {
                reader->read_.finish(Failure::draining);
                active_.erase(reader);
            });
        }
        return !lacks_permit;
    });
    if (!lacks_permit) {
        next_permit_.reset();
    }
}

Procedure<> HistoryReads::run(std::list<HistoryReader>::iterator reader) {
    const Failure failure = co_await reader->read_.run(*reader);
    if (failure == Failure::too_old && reader->awaits_copies_) {
        parked_.push_back(std::move(reader->read_));
    } else {
        reader->read_.finish(failure);
    }
    active_.erase(reader);
}

void HistoryReads::stop() {
    fail_waiting(INT64_MAX, Failure::draining);
    next_permit_.reset();
}

}  // namespace cairn::server
