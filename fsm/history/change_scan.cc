#include "fsm/history/change_scan.h"

#include <algorithm>
#include <utility>

#include "fsm/work_limit.h"

namespace cairn::fsm {

bool ChangeScan::wants(std::string_view author, std::int64_t time_ns) const {
    return time_ns <= latest_ns && (by.empty() || by == author);
}

void ChangeScan::add(Event event) {
    constexpr WorkLimit page_bytes_max(std::size_t{1} << 20, 1);
    if (Cursor::before(event) < since) {
        place = since;
        return;
    }
    has_more = changes.size() == limit || bytes > page_bytes_max.get();
    if (has_more) {
        return;
    }
    if (keys_only) {
        event.value.bytes = nullptr;
    }
    if (keys_only && event.prev_value) {
        event.prev_value->bytes = nullptr;
    }
    place = Cursor::before(event);
    bytes += event.memory_bytes();
    changes.push_back(std::move(event));
}

void ChangeScan::run_out(const TimedCursor& oldest) {
    if (oldest.place <= place) {
        place = oldest.place;
        oldest_ns = oldest.time_ns;
    }
}

ScanProgress ChangeScan::step(const History& history, std::size_t& work_left) {
    const TimedCursor& oldest = history.oldest_timed();
    const Cursor floor = std::max(oldest.place, since);
    const std::vector<NameRange> names = ranges_of(ranges);
    // The clock may have been set back before `since`.
    const bool may_have_some = oldest.time_ns <= latest_ns || oldest.place <= since;
    while (may_have_some && !has_more && place > floor) {
        if (work_left == 0) {
            return ScanProgress::more;
        }
        std::size_t work = 0;
        const History::Batch batch = history.find_before(place, {names}, latest_ns, work);
        for (const Event* const event : batch.events) {
            if (has_more || Cursor::before(*event) < floor) {
                break;
            }
            work_left -= std::min<std::size_t>(work_left, 1);
            if (!wants(event->attribution.author(), event->time_ns)) {
                place = Cursor::before(*event);
            } else if (event->value.bytes || keys_only) {
                add(*event);
            } else {
                place = Cursor::after(*event);
                oldest_ns = event->time_ns;
                work_left -= std::min(work_left, work);
                return ScanProgress::needs_disk;
            }
        }
        work_left -= std::min(work_left, work);
        place = has_more ? place : std::max(floor, batch.next.value_or(floor));
    }
    if (!has_more) {
        run_out(oldest.place < since ? TimedCursor{since} : oldest);
    }
    return is_done() ? ScanProgress::done : ScanProgress::needs_disk;
}

}  // namespace cairn::fsm
