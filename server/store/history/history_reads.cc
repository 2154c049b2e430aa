#include "server/store/history/history_reads.h"

#include <algorithm>
#include <utility>

#include "server/base/duration.h"

namespace cairn::server {

namespace {

// Each holds up to about 2 MiB.
constexpr std::size_t active_reads_max = 6;
constexpr std::ptrdiff_t active_reads_per_user_max = 3;
constexpr std::size_t past_work_per_turn = 10'000;  // a few milliseconds
constexpr std::size_t past_step_work_min = 100;

}  // namespace

void HistoryReads::start(std::shared_ptr<HistoryRead> read) {
    const User user = read->user;
    waiting_.push(user, {std::move(read)});
}

std::optional<fsm::Index> HistoryReads::oldest_on_disk() const {
    if (!has_disk()) {
        return std::nullopt;
    }
    const bool may_grow = is_copying_ || !keeper_.is_status_current();
    return std::max(keeper_.erased_index(), may_grow ? 0 : keeper_.status().oldest.place.index);
}

fsm::TimedCursor HistoryReads::oldest() const {
    const fsm::TimedCursor in_memory = state_.oldest_in_memory();
    const fsm::TimedCursor& on_disk = keeper_.status().oldest;
    return keeper_.timeline().corrected(has_disk() && on_disk.place <= in_memory.place ? on_disk
                                                                                       : in_memory);
}

bool HistoryReads::turn(std::int64_t now_ns, bool is_copying) {
    is_copying_ = is_copying;
    if (is_idle()) {
        return false;
    }
    expire(now_ns);
    if (!is_copying || keeper_.status().oldest.place != parked_at_) {
        parked_at_ = keeper_.status().oldest.place;
        for (ScheduledRead& parked : std::exchange(parked_, {})) {
            const User user = parked.read->user;
            waiting_.push(user, {std::move(parked.read), NextAction::disk});
        }
    }
    const fsm::StateMachine* const data = state_.data();
    const auto is_ready = [](const ScheduledRead& active) {
        return active.next == NextAction::step || active.next == NextAction::too_old;
    };
    for (std::size_t work_left = past_work_per_turn; work_left > 0;) {
        admit();
        const auto ready = std::ranges::find_if(active_, is_ready);
        if (data == nullptr || ready == active_.end()) {
            read_disk();
            return false;
        }
        ScheduledRead active = std::move(*ready);
        active_.erase(ready);
        advance(*data, active, work_left);
        work_left -= std::min(work_left, past_step_work_min);
        if (active.next != NextAction::done) {
            active_.push_back(std::move(active));
        }
    }
    read_disk();
    return true;
}

void HistoryReads::expire(std::int64_t now_ns) {
    constexpr std::int64_t interval_ns = 20 * ns_per_ms;
    if (now_ns - expired_ns_ < interval_ns) {
        return;
    }
    expired_ns_ = now_ns;
    const auto is_expired = [now_ns](ScheduledRead& active) {
        // A step on the disk is short, and afterwards the read may have something to send.
        const bool is_running = active.next == NextAction::running;
        const bool is_late = now_ns >= active.read->deadline_ns + (is_running ? ns_per_s : 0);
        if (is_late) {
            active.read->fail(Failure::timeout, is_running);
        }
        return is_late;
    };
    waiting_.erase_if(is_expired);
    std::erase_if(active_, is_expired);
    std::erase_if(parked_, is_expired);
}

void HistoryReads::admit() {
    if (active_.size() >= active_reads_max) {
        return;
    }
    bool lacks_permit = false;
    waiting_.serve([&](User user, ScheduledRead& first) {
        const auto is_own = [user](const ScheduledRead& active) {
            return active.read->user == user;
        };
        if (active_.size() >= active_reads_max ||
            std::ranges::count_if(active_, is_own) >= active_reads_per_user_max) {
            return false;
        }
        lacks_permit = !permits_.try_acquire(next_permit_);
        if (!lacks_permit) {
            active_.push_back({std::move(first.read), first.next, std::move(next_permit_)});
        }
        return !lacks_permit;
    });
    if (!lacks_permit) {
        next_permit_.reset();
    }
}

void HistoryReads::advance(const fsm::StateMachine& data, ScheduledRead& active,
                           std::size_t& work_left) {
    const fsm::ScanProgress progress = active.next == NextAction::step
                                           ? active.read->step(data, work_left)
                                           : active.read->on_too_old(data, oldest());
    active.next = progress == fsm::ScanProgress::done   ? NextAction::done
                  : progress == fsm::ScanProgress::more ? NextAction::step
                  : has_disk()                          ? NextAction::disk
                                                        : NextAction::too_old;
}

void HistoryReads::read_disk() {
    const auto next = std::ranges::find(active_, NextAction::disk, &ScheduledRead::next);
    if (is_reading_ || next == active_.end()) {
        return;
    }
    is_reading_ = true;
    const std::shared_ptr<HistoryRead> read = next->read;
    next->next = NextAction::running;
    std::rotate(next, next + 1, active_.end());
    const auto progress = std::make_shared<history::Progress>();
    keeper_.run(
        [read, progress](history::Archive& archive) { *progress = read->read_disk(archive); },
        [this, read, progress] { on_disk_read(read, *progress); });
}

void HistoryReads::on_disk_read(const std::shared_ptr<HistoryRead>& read,
                                history::Progress progress) {
    is_reading_ = false;
    const auto active = std::ranges::find(active_, read, &ScheduledRead::read);
    if (active == active_.end()) {
        return;  // it has failed meanwhile
    }
    // The copier hasn't seen a hole that this very job has found.
    const std::optional<fsm::Cursor>& missing = keeper_.status().missing_after;
    const bool is_new_hole = parked_at_ < keeper_.status().oldest.place;
    const bool may_come = (missing && (is_copying_ || is_new_hole)) || !keeper_.is_status_current();
    if (progress == history::Progress::failed) {
        read->fail(Failure::overloaded, false);
    } else if (progress != history::Progress::too_old || !may_come) {
        active->next = progress == history::Progress::more   ? NextAction::disk
                       : progress == history::Progress::done ? NextAction::step
                                                             : NextAction::too_old;
        return;
    } else if (!read->ends_early()) {
        parked_.push_back({read});
    }
    active_.erase(active);
}

void HistoryReads::stop() {
    const auto fail = [](ScheduledRead& active) {
        active.read->fail(Failure::draining, active.next == NextAction::running);
        return true;
    };
    waiting_.erase_if(fail);
    std::erase_if(active_, fail);
    std::erase_if(parked_, fail);
    next_permit_.reset();
}

}  // namespace cairn::server
