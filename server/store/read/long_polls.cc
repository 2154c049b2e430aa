// ReadService: long polls, which wait for a change of one value or under a prefix.
#include <algorithm>
#include <set>
#include <string_view>
#include <utility>

#include "server/store/read/read_service.h"

namespace cairn::server {

// Fills in the current value; returns whether it is another than the client knows.
bool ReadService::look_up(const fsm::StateMachine& data, Asked<Get>& get) const {
    Get::Answer& found = get.answer;
    found.value = data.get(get.query.name);
    if (get.query.details) {
        found.notes =
            found.value ? data.notes_of(get.query.name, found.value->index) : fsm::ValueNotes{};
        found.tied_count = data.leases().tied_count(get.query.name);
        get.served.now_utc_ns = now_utc_ns();
    }
    get.served.index = state_.summary().applied_index();
    get.served.utc_offset_ns = state_.summary().utc_offset_ns();
    return (found.value ? found.value->index : 0) != get.query.known_index;
}

bool ReadService::may_have_changed(const fsm::StateMachine& data, const Get& folder) {
    const fsm::History& history = data.history();
    const fsm::Cursor place{folder.known_index};
    return place.index == 0 || view_.is_foreign(folder.founding_id) ||
           place.index > state_.summary().applied_index() || place < history.oldest() ||
           history.has_event_after(place, {folder.name, fsm::end_of_prefix(folder.name)},
                                   looked_at_);
}

// All polled prefixes of a name also begin the last polled prefix that sorts up to that name. So
// the search takes few steps, however many polls wait.
void ReadService::answer_folders_of(const fsm::StateMachine& data, const fsm::Event& event) {
    for (std::string_view rest = event.name;;) {
        const auto end = polls_.upper_bound(Name::result_type(true, rest));
        if (end == polls_.begin() || !(*std::prev(end))->query.is_prefix) {
            return;
        }
        const std::string_view found = (*std::prev(end))->query.name;
        rest = {rest.begin(), std::ranges::mismatch(rest, found).in1};
        if (rest.size() < found.size()) {
            continue;
        }
        for (auto next = polls_.lower_bound(Name::result_type(true, rest)); next != end;) {
            if (const auto poll = next++; (*poll)->query.known_index < event.at_index) {
                answer_changed(data, poll, next);
            }
        }
        if (rest.empty()) {
            return;
        }
        rest.remove_suffix(1);
    }
}

void ReadService::answer_changed(const fsm::StateMachine& data,
                                 const std::vector<fsm::Event>& events) {
    if (polls_.empty()) {
        return;
    }
    if (events.size() > ReadLimits().long_polls_max) {  // then there are fewer polls than events
        return answer_changed(data, polls_.begin(), polls_.end());
    }
    std::set<std::string_view> names;
    for (const fsm::Event& event : events) {
        answer_folders_of(data, event);
        if (polls_.find(Name::result_type(false, event.name)) != polls_.end()) {
            names.insert(event.name);
        }
    }
    for (const std::string_view name : names) {
        const auto [first, last] = polls_.equal_range(Name::result_type(false, name));
        answer_changed(data, first, last);
    }
}

void ReadService::answer_changed(const fsm::StateMachine& data, LongPolls::iterator first,
                                 LongPolls::iterator last) {
    while (first != last) {
        if ((*first)->query.is_prefix || look_up(data, **first)) {
            Poll poll = *first;
            first = polls_.erase(first);
            poll->answer.unchanged = false;
            answer(poll);
        } else {
            ++first;
        }
    }
}

void ReadService::end_poll(Poll poll, Failure failure) {
    const fsm::StateMachine* const data = state_.data();
    poll->answer.unchanged = poll->query.is_prefix || data == nullptr || !look_up(*data, *poll);
    answer(poll, failure);
}

void ReadService::end_wait(const EndWait& end) {
    const Poll poll = std::dynamic_pointer_cast<Asked<Get>>(end.request);
    if (!poll) {  // a write that has had its answer
        return;
    }
    auto& polls = polls_.get<by_poll>();
    if (const auto found = polls.find(poll); found != polls.end()) {
        polls.erase(found);
        end_poll(poll, end.failure);
    } else if (Read* const read = queue_.find(poll)) {
        read->wait_until_ns = 0;
        read->deadline_ns = read->doubt_from_ns ? 0 : read->deadline_ns;
    }
}

std::int64_t ReadService::next_turn_ns() const {
    if (etcd_.wants_turn()) {
        return next_turn::at_once;
    }
    if (!queue_.idle() || !etcd_.is_idle()) {
        return next_turn::each_tick;
    }
    return polls_.empty() ? next_turn::never : (*polls_.get<by_deadline>().begin())->deadline_ns;
}

void ReadService::sweep_polls() {
    if (state_.is_lent()) {
        return;  // the entry may change their values
    }
    auto& polls = polls_.get<by_deadline>();
    // Once is enough: while the node is cut off or stuck, only local polls are added.
    const bool cuts =
        !std::exchange(has_cut_polls_, freshness_.is_cut_off() || is_refusing()) && has_cut_polls_;
    const Failure failure = is_refusing()  ? Failure::stuck
                            : is_current() ? Failure::none
                                           : Failure::no_leader;
    for (auto next = polls.begin(); next != polls.end();) {
        const Poll poll = *next;
        const bool is_local = poll->served.consistency == Consistency::local;
        if (poll->deadline_ns <= now_ns_ || (cuts && !is_local)) {
            next = polls.erase(next);
            end_poll(poll, is_local ? Failure::none : failure);
        } else if (cuts) {
            ++next;
        } else {
            return;
        }
    }
}

}  // namespace cairn::server
