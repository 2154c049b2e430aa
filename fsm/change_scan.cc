#include "fsm/change_scan.h"

#include <algorithm>
#include <utility>

namespace cairn::fsm {

bool ChangeScan::wants(std::string_view name, std::string_view author, std::int64_t time_ns) const {
    return time_ns <= latest_ns && (by.empty() || by == author) &&
           std::ranges::any_of(prefixes,
                               [name](const auto& each) { return name.starts_with(each); });
}

void ChangeScan::add(Event event) {
    constexpr std::size_t page_bytes_max = std::size_t{1} << 20;
    if (Cursor::before(event) < since) {
        place = since;
        return;
    }
    has_more = changes.size() == limit || bytes > page_bytes_max;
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
    const History::Events events = history.events_before(place);
    // The clock may have been set back before `since`.
    const bool may_have_some = oldest.time_ns <= latest_ns || oldest.place <= since;
    for (auto next = events.end(); may_have_some && next != events.begin() && !is_done();) {
        const Event& event = *--next;
        if (Cursor::before(event) < std::max(oldest.place, since)) {
            break;
        }
        if (work_left == 0) {
            return ScanProgress::more;
        }
        --work_left;
        if (!wants(event.name, event.by.or_empty(), event.time_ns)) {
            place = Cursor::before(event);
        } else if (event.value.bytes || keys_only) {
            add(event);
        } else {
            place = Cursor::after(event);
            oldest_ns = event.time_ns;
            return ScanProgress::needs_disk;
        }
    }
    if (!has_more) {
        run_out(oldest.place < since ? TimedCursor{since} : oldest);
    }
    return is_done() ? ScanProgress::done : ScanProgress::needs_disk;
}

}  // namespace cairn::fsm
