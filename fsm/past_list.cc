#include "fsm/past_list.h"

#include <iterator>
#include <map>
#include <string>

#include "fsm/history.h"
#include "fsm/invariant.h"

namespace cairn::fsm {

namespace {

// The value that an event ended, or null.
const Value* ended_by(const Event& event) {
    switch (event.kind) {
        case Event::Kind::deleted:
            return &event.value;
        case Event::Kind::updated:
            return &*event.prev_value;
        case Event::Kind::created:
            break;
    }
    return nullptr;
}

}  // namespace

std::optional<std::vector<ListItem>> list_at(const StateMachine& machine, Index at,
                                             std::string_view prefix, std::string_view after,
                                             std::size_t limit, bool& more,
                                             std::size_t& looked_at) {
    const History& history = machine.history();
    FSM_INVARIANT(at <= machine.applied_index());
    if (Cursor{at} < history.oldest()) {
        return std::nullopt;
    }
    // Values that were past their deadline but had not expired yet were not listed.
    const std::int64_t time_ns = history.overdue_time_ns(at);
    std::map<std::string_view, Value> found;  // the first `limit` names and one more
    const auto is_full = [&] { return found.size() > limit; };
    const auto add = [&](std::string_view name, const Value& value) {
        const bool overdue = value.deadline_ns != 0 && value.deadline_ns <= time_ns;
        if (overdue || (is_full() && name > found.rbegin()->first)) {
            return;
        }
        if (is_full()) {
            found.erase(std::prev(found.end()));
        }
        found.emplace(name, value);
    };
    std::size_t passed_over = 0;
    machine.for_each_stored(prefix, after, [&](const Stored& stored) {
        ++looked_at;
        if (stored.index() <= at) {
            add(stored.name(), stored.value());
        } else {
            ++passed_over;
        }
        return !is_full() && passed_over <= past_changes_max;
    });
    if (passed_over > past_changes_max) {
        return std::nullopt;
    }
    looked_at += history.for_each_after(at, [&](const Event& event) {
        const Value* const ended = ended_by(event);
        if (ended != nullptr && ended->index <= at && event.name > after &&
            event.name.starts_with(prefix)) {
            add(event.name, *ended);
        }
    });
    more = is_full();
    std::vector<ListItem> items;
    for (const auto& [name, value] : found) {
        if (items.size() < limit) {
            items.push_back({std::string(name), value});
        }
    }
    return items;
}

}  // namespace cairn::fsm
