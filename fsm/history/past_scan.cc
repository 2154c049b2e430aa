#include "fsm/history/past_scan.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "fsm/work_limit.h"

namespace cairn::fsm {

namespace {

constexpr std::size_t counting_work = 100;
constexpr WorkLimit window_copied_bytes_max(std::size_t{512} << 10, 1);  // or one value

bool was_hidden(Index overdue_index, const PastQuery& query) {
    return query.hides_overdue && overdue_index != 0 && overdue_index <= query.at_index;
}

}  // namespace

EndedValues::EndedValues(const PastQuery& query)
    : followed{query.at_index}, query_(query), first_name_(query.names.first) {}

bool EndedValues::wants(std::string_view name, Index index) const {
    // A value that got a TTL is in two events. The first has it as it was.
    return index != 0 && index <= query_.at_index && name >= first_name_ &&
           names().contains(name) && !is_after_window(name) && !values_.contains(name);
}

void EndedValues::keep(const Event& event, bool is_copy) {
    if (was_hidden(event.overdue_index, query_)) {
        return;
    }
    Ended ended{*event.ended()};
    if (query_.keys_only) {
        ended.value.bytes = nullptr;
    }
    if (is_copy) {
        ended.copied_bytes =
            value_overhead_bytes + event.name.size() + ended.value.bytes.or_empty().size();
    }
    copied_bytes_ += ended.copied_bytes;
    values_.emplace(event.name, std::move(ended));
    while (values_.size() > query_.values_max ||
           (values_.size() > 1 && copied_bytes_ > window_copied_bytes_max.get())) {
        auto last = values_.extract(std::prev(values_.end()));
        copied_bytes_ -= last.mapped().copied_bytes;
        end_ = std::move(last.key());
    }
}

void EndedValues::count(bool had_value, int created_count) {
    created += created_count;
    if (names().is_one() && !had_value_) {
        had_value_ = had_value;
    }
}

ChangeFilter EndedValues::filter() {
    filter_names_ = names();
    if (!is_counting() && !names().is_one()) {
        filter_end_ = end_ ? std::string_view(*end_) : names().end;
        filter_names_ = {first_name_, filter_end_};
    }
    return {{&filter_names_, 1}, query_.at_index};
}

void EndedValues::begin_window(std::string first_name) {
    first_name_ = std::move(first_name);
    followed = {query_.at_index};
    had_value_.reset();
    end_.reset();
    values_.clear();
    copied_bytes_ = 0;
}

EndedValues::Ended EndedValues::take_first(std::string& name) {
    auto first = values_.extract(values_.begin());
    copied_bytes_ -= first.mapped().copied_bytes;
    name = std::move(first.key());
    return std::move(first.mapped());
}

ScanProgress PastScan::step(const StateMachine& machine, std::size_t& work_left, const Use& use) {
    while (!is_at_end_) {
        if (const ScanProgress progress = follow(machine, work_left);
            progress != ScanProgress::done) {
            return progress;
        }
        const NameRange& names = ended_.names();
        if (ended_.is_counting()) {
            work_left -= std::min(work_left, names.is_one() ? 1 : counting_work);
            ended_.count_ = ended_.had_value_ ? static_cast<std::uint64_t>(*ended_.had_value_)
                                              : usage_of(machine.values(), names).values -
                                                    static_cast<std::uint64_t>(ended_.created);
        }
        if (ended_.query_.values_max == 0) {
            break;
        }
        if (const std::optional<ScanProgress> progress = merge(machine, work_left, use)) {
            return *progress;
        }
        is_at_end_ = !ended_.end_;
        if (ended_.end_) {
            ended_.begin_window(std::max(*ended_.end_, ended_.first_name_));
        }
    }
    return ScanProgress::done;
}

void PastScan::skip_to(std::string name) {
    for (std::string skipped; !ended_.values_.empty() && ended_.values_.begin()->first < name;) {
        ended_.take_first(skipped);
    }
    ended_.first_name_ = std::move(name);
}

ScanProgress PastScan::follow(const StateMachine& machine, std::size_t& work_left) {
    const Index last = ended_.names().has_reserved ? machine.applied_index() : machine.revision();
    if (ended_.is_settled() || Cursor{last} <= ended_.followed) {
        return ScanProgress::done;
    }
    // Events from a snapshot don't say since when a value was overdue.
    const History& history = machine.history();
    const bool hides_some =
        ended_.query_.hides_overdue && history.overdue_time_ns(ended_.query_.at_index) != 0;
    if (ended_.followed < (hides_some ? history.oldest_timed().place : history.oldest())) {
        // Memory may no longer know that the entry left overdue values.
        ended_.disk_until =
            ended_.query_.hides_overdue ? history.oldest_timed().place : history.oldest();
        return ScanProgress::needs_disk;
    }
    const Cursor end{machine.applied_index()};
    while (ended_.followed < end && !ended_.is_settled()) {
        if (work_left == 0) {
            return ScanProgress::more;
        }
        std::size_t work = 0;
        const History::Batch batch = history.find_after(ended_.followed, ended_.filter(), work);
        ended_.followed = batch.next.value_or(end);
        for (const Event* const event : batch.events) {
            const Value* const ended = event->ended();
            if (ended_.names().contains(event->name)) {
                ended_.count(ended != nullptr, ended == nullptr ? 1 : event->prev_value ? 0 : -1);
            }
            if (ended != nullptr && ended_.wants(event->name, ended->index)) {
                ended_.keep(*event, false);
            }
            if (--work_left == 0 || ended_.is_settled()) {
                ended_.followed = Cursor::after(*event);
                break;
            }
        }
        work_left -= std::min(work_left, work);
    }
    return ScanProgress::done;
}

std::optional<ScanProgress> PastScan::merge(const StateMachine& machine, std::size_t& work_left,
                                            const Use& use) {
    const PastQuery& query = ended_.query_;
    const std::string first = ended_.first_name_;
    RangeCursor live(machine.values(), {first, query.names.end, query.names.has_reserved});
    std::string& name = ended_.first_name_;
    for (bool goes_on = true; goes_on && !is_at_end_; is_at_end_ = query.names.is_one()) {
        const Stored* const stored =
            live.get() == nullptr || ended_.is_after_window(live.get()->name()) ? nullptr
                                                                                : live.get();
        const auto ended = ended_.values_.begin();
        if (stored == nullptr && ended == ended_.values_.end()) {
            return std::nullopt;
        }
        if (work_left == 0) {
            return ScanProgress::more;
        }
        --work_left;
        if (stored != nullptr && (ended == ended_.values_.end() || stored->name() < ended->first)) {
            name = stored->name();
            if (stored->index() <= query.at_index &&
                !was_hidden(machine.overdue_index(*stored), query)) {
                goes_on = use(name, stored->value(), 0);
            }
        } else if (!ended->second.value.bytes && !query.keys_only) {
            ended_.begin_window(ended->first);  // memory has dropped the bytes
            ended_.disk_until = {UINT64_MAX};
            return ScanProgress::needs_disk;
        } else {
            EndedValues::Ended taken = ended_.take_first(name);
            goes_on = use(name, std::move(taken.value), taken.copied_bytes);
        }
        if (stored != nullptr && stored->name() == name) {
            live.next();
        }
        name += '\0';
    }
    return ScanProgress::done;
}

}  // namespace cairn::fsm
