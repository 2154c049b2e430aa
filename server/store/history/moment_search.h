// Finds the index that a moment stands for, and whether the history has the changes after it.
//
// A part of a HistoryRead, with the same steps on the same threads.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "server/base/moment.h"
#include "server/store/history/history_reads.h"

namespace cairn::server {

class MomentSearch {
 public:
    // `served` has the present index and time.
    MomentSearch(const Moment& moment, const Served& served, const HistoryReads& reads);

    fsm::ScanProgress step(const fsm::History& history, std::size_t& work_left);
    history::Progress read_disk(history::Archive& archive);
    // After Progress::too_old. Returns true if it only waited for copies, and step() can go on.
    bool stop_waiting();

    // The rest is valid once step() is done.
    fsm::Index index() const { return index_.value_or(0); }
    // Returns an error message if the moment is a time that hasn't come yet, else an empty string.
    std::string future_error() const;
    // Whether changes after index() may show the same time, because the clock was set back.
    bool is_repeated() const { return time_ && time_->is_repeated; }

 private:
    void locate_time(std::int64_t utc_ns);
    void take_index_from_scan();

    Moment moment_;
    const Served served_;
    const HistoryReads& reads_;
    std::optional<history::StampedTime> time_;
    fsm::ChangeScan scan_;
    std::optional<fsm::Index> index_;
    bool is_in_history_ = false;
    bool awaits_timeline_ = false;
    bool awaits_copies_ = false;
    bool may_await_copies_ = true;
};

}  // namespace cairn::server
