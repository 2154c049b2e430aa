#include "server/store/history/moment_search.h"

#include <algorithm>
#include <memory>
#include <optional>

#include "server/base/duration.h"
#include "server/base/rfc3339.h"

namespace cairn::server {

namespace {

using history::Progress;

std::optional<history::LocatedTime> locate_time(const HistoryReads& reads, const Moment& moment) {
    return !moment.utc_ns || reads.keeper().awaits_clock()
               ? std::nullopt
               : reads.keeper().timeline().find(moment, reads.oldest());
}

// Waits for the clock steps that decide what the time means.
Procedure<Failure> await_timeline(HistoryReader& reader, Moment moment) {
    const HistoryKeeper& keeper = reader.reads().keeper();
    Failure failure = Failure::none;
    while (failure == Failure::none && keeper.is_on() && !keeper.is_status_current()) {
        // Every job reports the archive's timeline.
        failure = co_await reader.read_disk([](history::Archive&) { return Progress::done; });
    }
    // The steps that are still being copied may show an earlier occurrence of the time.
    const std::optional<history::LocatedTime> located = locate_time(reader.reads(), moment);
    if (failure == Failure::none && located && located->time.first == 0 &&
        located->time.last != UINT64_MAX && keeper.status().missing_after) {
        failure = co_await reader.read_disk([](history::Archive& archive) {
            return archive.status().missing_after ? Progress::too_old : Progress::done;
        });
    }
    co_return reader.is_lost(failure) ? Failure::none : failure;
}

// Without a change up to that time, the index is that of the clock step before it, or else the
// beginning of the history, if that is no later.
std::optional<fsm::Index> index_found_by(const fsm::ChangeScan& scan) {
    if (!scan.changes.empty()) {
        return scan.changes.front().at_index;
    }
    if (scan.since.index != 0 && scan.is_done()) {
        return scan.since.index;
    }
    const bool has_begun = scan.oldest_ns != 0 && scan.oldest_ns <= scan.latest_ns;
    return has_begun ? std::optional(scan.place.index) : std::nullopt;
}

Procedure<FoundMoment> find_time(HistoryReader& reader, history::StampedTime time,
                                 fsm::Index present_index) {
    const auto scan = std::make_shared<fsm::ChangeScan>(
        fsm::ChangeScan{.latest_ns = time.stamp_ns,
                        .since = {time.first},
                        .keys_only = true,
                        .place = {std::min(time.last, present_index)}});
    FoundMoment found;
    const auto in_memory = [&](const fsm::StateMachine& data, std::size_t& work_left) {
        using enum fsm::ScanProgress;
        const bool has_more =
            !index_found_by(*scan) && scan->step(data.history(), work_left) == more;
        const std::optional<fsm::Index> index = index_found_by(*scan);
        found.index = std::min(index.value_or(0), present_index);
        return index ? done : has_more ? more : needs_disk;
    };
    const auto on_disk = [scan](history::Archive& archive) {
        const Progress progress = history::scan_changes(archive, *scan);
        if (scan->changes.empty() && scan->is_done() && scan->since.index == 0) {
            scan->run_out(archive.oldest_readable());
        }
        return index_found_by(*scan)        ? Progress::done
               : progress == Progress::done ? Progress::too_old
                                            : progress;
    };
    found.failure = co_await reader.scan(in_memory, on_disk);
    co_return found;
}

// Adds `other_index` to what was found, unless no change lies between the two meanings.
Procedure<FoundMoment> check_doubt(HistoryReader& reader, history::StampedTime other_time,
                                   FoundMoment found, fsm::Index present_index) {
    FoundMoment other = co_await find_time(reader, other_time, present_index);
    if (reader.is_lost(other.failure)) {
        other = {.index = reader.reads().oldest().place.index};
    }
    found.failure = other.failure;
    if (found.failure != Failure::none || other.index == found.index) {
        co_return found;
    }
    const history::StampedTime between{std::min(found.index, other.index),
                                       std::max(found.index, other.index), INT64_MAX};
    const FoundMoment last_change = co_await find_time(reader, between, present_index);
    if (reader.is_lost(last_change.failure) || last_change.index > between.first) {
        found.other_index = other.index;
    } else {
        found.failure = last_change.failure;
    }
    co_return found;
}

std::string future_time_error(std::int64_t utc_ns, std::int64_t now_utc_ns) {
    // The cluster's time follows the leader's clock only to half a second, and clients differ too.
    constexpr std::int64_t tolerance_ns = ns_per_s;
    if (now_utc_ns == 0 || std::max(utc_ns, tolerance_ns) - tolerance_ns <= now_utc_ns) {
        return {};
    }
    return "The time " + rfc3339_text(utc_ns) + " is in the future: the cluster's clock shows " +
           rfc3339_text(now_utc_ns) + ".";
}

}  // namespace

Procedure<FoundMoment> find_moment(HistoryReader& reader, Moment moment, Served present,
                                   bool checks_doubt) {
    if (moment.ago_ns && present.now_utc_ns != 0) {
        moment.utc_ns = present.now_utc_ns - *moment.ago_ns;  // this node's clock may be wrong
    }
    FoundMoment found{.index = moment.index};
    std::optional<history::LocatedTime> located;
    // The search starts over if a clock step becomes known that changes the meaning of the time.
    while (moment.utc_ns && found.failure == Failure::none) {
        found.failure = co_await await_timeline(reader, moment);
        const auto searched = std::exchange(located, locate_time(reader.reads(), moment));
        if (found.failure != Failure::none || !located || located->time.last == 0 ||
            located == searched) {
            break;
        }
        found = co_await find_time(reader, located->time, present.index);
    }
    const bool has_index = !moment.utc_ns || (located && located->time.last != 0);
    const fsm::Cursor place{found.index};
    if (found.failure == Failure::none &&
        (!has_index || place < reader.reads().state().oldest_in_memory().place)) {
        found.failure = co_await reader.read_disk([has_index, place](history::Archive& archive) {
            return has_index && place >= archive.oldest_readable().place ? Progress::done
                                                                         : Progress::too_old;
        });
    }
    const auto other = checks_doubt && located ? located->other : std::nullopt;
    if (other && found.failure == Failure::none) {
        found = co_await check_doubt(reader, *other, found, present.index);
    } else if (other && reader.is_lost(found.failure)) {
        // "Too old" alone would tell a caller of forget that nothing is left to erase.
        found.index = reader.reads().oldest().place.index;
        found.other_index =
            (co_await check_doubt(reader, *other, {.index = found.index}, present.index))
                .other_index;
    }
    if (found.failure == Failure::none && located && located->time.last == UINT64_MAX) {
        found.future_error = future_time_error(moment.earliest_ns(), present.now_utc_ns);
    }
    co_return found;
}

}  // namespace cairn::server
