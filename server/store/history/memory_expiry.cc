#include "server/store/history/memory_expiry.h"

#include <algorithm>
#include <cstddef>
#include <ranges>

namespace cairn::server {

namespace {

std::int64_t present_stamp_ns(const fsm::StateSummary& state, const AgeLimit& limit) {
    return fsm::utc_of(limit.log_time_ns, state.utc_offset_ns());
}

// A version can be older than all clock steps that the node knows, and older than a restore. Its
// time may then even seem to be in the future.
bool was_written_in_time(const fsm::StateSummary& state, const AgeLimit& limit,
                         const fsm::PastValue& version) {
    const __int128_t age_ns = __int128_t{present_stamp_ns(state, limit)} - version.notes.time_ns -
                              limit.timeline.shift_ns(version.index, state.applied_index());
    return std::max(age_ns, -age_ns) <= limit.age_ns_max;
}

// Events from a snapshot have no times, but the versions that they wrote may still be there.
// Returns the entry before the oldest of these events that is surely young. The history on disk
// has the times, and serves the young events that this gives up.
fsm::Index last_too_old_of_snapshot(const fsm::StateMachine& data, const AgeLimit& limit,
                                    std::size_t timed_count) {
    constexpr std::size_t samples_max = 256;
    const fsm::History& events = data.history();
    const std::size_t stride = (events.size() - timed_count) / samples_max + 1;
    for (std::size_t left = events.size(); left > timed_count; left -= std::min(left, stride)) {
        const fsm::Event& event = *events.from_newest(left - 1);
        const std::vector<fsm::PastValue> versions = data.versions(event.name);
        const auto written = std::ranges::find(versions, event.at_index, &fsm::PastValue::index);
        if (written != versions.end() && was_written_in_time(data, limit, *written)) {
            return left == events.size() ? 0 : event.at_index - 1;
        }
    }
    return events.from_newest(timed_count)->at_index;
}

}  // namespace

fsm::Index last_too_old(const fsm::StateMachine& data, const AgeLimit& limit) {
    const fsm::History& events = data.history();
    // No event is older than the log's time.
    if (events.size() == 0 || limit.log_time_ns <= limit.age_ns_max) {
        return 0;
    }
    const fsm::TimedCursor present{{data.applied_index()}, present_stamp_ns(data, limit)};
    const auto is_young = [&](std::size_t newer_count) {
        const fsm::Event& event = *events.from_newest(newer_count);
        return limit.timeline.elapsed_ns({{event.at_index}, event.time_ns}, present) <=
               limit.age_ns_max;
    };
    const std::size_t timed_count = events.size_after(events.oldest_timed().place);
    if (timed_count > 0 && !is_young(timed_count - 1)) {
        const auto newest_first = std::views::iota(std::size_t{0}, timed_count);
        return events.from_newest(*std::ranges::partition_point(newest_first, is_young))->at_index;
    }
    return timed_count == events.size() ? 0 : last_too_old_of_snapshot(data, limit, timed_count);
}

void remove_too_old(const fsm::StateSummary& state, const AgeLimit& limit,
                    std::vector<fsm::PastValue>& versions) {
    // A version ends when the next one is written.
    const auto last = std::ranges::find_if_not(versions, [&](const fsm::PastValue& version) {
        return was_written_in_time(state, limit, version);
    });
    if (last == versions.begin() && last != versions.end() && !last->bytes) {
        versions.clear();  // the name itself may be a secret
    } else if (versions.end() - last > 1) {
        last->notes.is_truncated = true;
        versions.erase(last + 1, versions.end());
    }
}

}  // namespace cairn::server
