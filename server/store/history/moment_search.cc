#include "server/store/history/moment_search.h"

#include <algorithm>
#include <utility>

#include "server/base/duration.h"
#include "server/base/rfc3339.h"

namespace cairn::server {

MomentSearch::MomentSearch(const Moment& moment, const Served& served, const HistoryReads& reads)
    : moment_(moment), served_(served), reads_(reads) {
    if (!moment.utc_ns) {
        index_ = moment.index;
    } else if (moment.ago_ns && served.now_utc_ns != 0) {
        moment_.utc_ns = served.now_utc_ns - *moment.ago_ns;  // this node's clock may be wrong
    }
}

fsm::ScanProgress MomentSearch::step(const fsm::History& history, std::size_t& work_left) {
    if (moment_.utc_ns) {
        awaits_timeline_ = reads_.has_disk() && !reads_.keeper().is_status_current();
        if (awaits_timeline_) {
            return fsm::ScanProgress::needs_disk;
        }
        locate_time(*moment_.utc_ns);
        // The oldest known step may end a wrong clock whose beginning is still being copied.
        awaits_copies_ = may_await_copies_ && time_ && time_->first == 0 &&
                         time_->last != UINT64_MAX && reads_.keeper().status().missing_after;
        if (awaits_copies_) {
            return fsm::ScanProgress::needs_disk;
        }
    }
    if (time_ && !index_) {
        const fsm::ScanProgress progress = scan_.step(history, work_left);
        take_index_from_scan();
        if (!index_ && progress == fsm::ScanProgress::more) {
            return progress;
        }
    }
    is_in_history_ =
        is_in_history_ || (index_ && fsm::Cursor{*index_} >= history.oldest_timed().place);
    return is_in_history_ ? fsm::ScanProgress::done : fsm::ScanProgress::needs_disk;
}

history::Progress MomentSearch::read_disk(history::Archive& archive) {
    using history::Progress;
    if (awaits_timeline_) {
        return Progress::done;  // every job reports the archive's timeline
    }
    if (awaits_copies_) {
        return archive.status().missing_after ? Progress::too_old : Progress::done;
    }
    if (time_ && !index_) {
        const Progress progress = history::scan_changes(archive, scan_);
        if (scan_.changes.empty() && scan_.is_done() && time_->first == 0) {
            scan_.run_out(archive.oldest());
        }
        take_index_from_scan();
        if (!index_ && progress != Progress::done) {
            return progress;
        }
    }
    is_in_history_ = index_ && fsm::Cursor{*index_} >= archive.oldest().place;
    return is_in_history_ ? Progress::done : Progress::too_old;
}

bool MomentSearch::stop_waiting() {
    may_await_copies_ = false;
    return std::exchange(awaits_copies_, false);
}

// Starts over if a clock step has become known that changes the meaning of the time.
void MomentSearch::locate_time(std::int64_t utc_ns) {
    const HistoryKeeper& keeper = reads_.keeper();
    const std::optional<history::StampedTime> time =
        keeper.awaits_clock()
            ? std::nullopt
            : keeper.timeline().find(utc_ns, reads_.oldest(), moment_.ago_ns.has_value());
    if (std::exchange(time_, time) == time) {
        return;
    }
    index_.reset();
    is_in_history_ = false;
    if (time) {
        scan_ = {.latest_ns = time->stamp_ns,
                 .since = {time->first},
                 .keys_only = true,
                 .place = {std::min(time->last, served_.index)}};
    }
}

// Without a change up to that time, the index is that of the clock step before it, or else the
// beginning of the history, if that is no later.
void MomentSearch::take_index_from_scan() {
    if (!scan_.changes.empty()) {
        index_ = scan_.changes.front().at_index;
    } else if (scan_.since.index != 0 && scan_.is_done()) {
        index_ = std::min(scan_.since.index, served_.index);
    } else if (scan_.oldest_ns != 0 && scan_.oldest_ns <= scan_.latest_ns) {
        index_ = scan_.place.index;
    }
}

std::string MomentSearch::future_error() const {
    // The cluster's time follows the leader's clock only to half a second, and clients differ too.
    constexpr std::int64_t tolerance_ns = ns_per_s;
    if (!time_ || time_->last != UINT64_MAX || served_.now_utc_ns == 0 ||
        std::max(moment_.earliest_ns(), tolerance_ns) - tolerance_ns <= served_.now_utc_ns) {
        return {};
    }
    return "The time " + rfc3339_text(moment_.earliest_ns()) +
           " is in the future: the cluster's clock shows " + rfc3339_text(served_.now_utc_ns) + ".";
}

}  // namespace cairn::server
