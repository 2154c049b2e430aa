// The earlier versions of values, also of deleted ones.
#include <algorithm>
#include <utility>

#include "fsm/state_machine.h"

namespace cairn::fsm {

std::optional<PastValue> Past::add(PastValue version) {
    if (ring_.size() < versions_max) {
        if (ring_.size() == ring_.capacity()) {
            ring_.reserve(std::min(2 * ring_.size(), versions_max));
        }
        ring_.push_back(std::move(version));
        return std::nullopt;
    }
    is_truncated = true;
    std::optional<PastValue> oldest(std::exchange(ring_[next_], std::move(version)));
    next_ = static_cast<std::uint8_t>((next_ + 1U) % versions_max);
    return oldest;
}

void Past::clear() {
    is_truncated = is_truncated || !ring_.empty();
    std::vector<PastValue>().swap(ring_);  // gives the memory back
    next_ = 0;
}

ValueNotes StateMachine::notes() const {
    return {.time_ns = version_ >= attributes_version ? utc_of(time_ns_, utc_offset_ns_) : time_ns_,
            .by = author_};
}

PastValue StateMachine::to_past(StoredValue& value) const {
    return {std::move(value.bytes), value.index, std::move(value.notes),
            version_ >= attributes_version ? std::move(value.lease) : nullptr};
}

void StateMachine::remember(PastValue old, Past& past) {
    history_bytes_ += size_of(old);
    if (const std::optional<PastValue> oldest = past.add(std::move(old))) {
        history_bytes_ -= size_of(*oldest);
    }
    constexpr int forgotten_max = 100;  // with one write
    for (int i = 0; i < forgotten_max && history_bytes_ > history_bytes_max && !deleted_.empty();
         ++i) {
        const DeletedValue oldest = deleted_.take_oldest(pinned_deletions());
        history_bytes_ -= size_of(oldest);
        for (std::size_t age = 0; age < oldest.past.size(); ++age) {
            history_bytes_ -= size_of(oldest.past.at(age));
        }
    }
    if (history_bytes_ > history_bytes_max) {
        for (std::size_t age = 0; age < past.size(); ++age) {
            history_bytes_ -= size_of(past.at(age));
        }
        past.clear();
    }
}

void StateMachine::keep_deletion(std::string name, StoredValue&& removed, bool expired) {
    PastValue deletion{.index = applied_index_, .notes = notes()};
    deletion.notes.expired = expired;
    if (expired) {
        deletion.notes.by = nullptr;
    }
    remember(to_past(removed), removed.past);
    DeletedValue deleted{std::move(name), std::move(deletion), std::move(removed.past)};
    history_bytes_ += size_of(deleted);
    deleted_.add(std::move(deleted));
}

// With the memory around them, about.
std::uint64_t StateMachine::size_of(const PastValue& version) {
    constexpr std::uint64_t overhead_bytes = 150;
    return overhead_bytes + version.bytes.or_empty().size() + version.lease.or_empty().size();
}

std::uint64_t StateMachine::size_of(const DeletedValue& deleted) {
    constexpr std::uint64_t overhead_bytes = 300;
    return overhead_bytes + deleted.name.size();
}

template <typename Use>
void StateMachine::for_each_version(std::string_view name, Use use) const {
    PastValue newest;
    const Past* past = nullptr;
    if (const Stored* const stored = values_.find(name)) {
        newest = {stored->bytes(), stored->index(), stored->notes(), stored->lease()};
        past = &stored->past();
    } else if (const DeletedValue* const deleted = deleted_.find(name)) {
        newest = deleted->deletion;
        past = &deleted->past;
    } else {
        return;
    }
    for (std::size_t age = 0; age <= past->size(); ++age) {
        PastValue version = age == 0 ? newest : past->at(age - 1);
        version.notes.time_ns = write_times_.utc_ns(version.index, version.notes.time_ns);
        version.notes.is_truncated = age == past->size() && past->is_truncated;
        if (!use(version)) {
            return;
        }
    }
}

std::vector<PastValue> StateMachine::versions(std::string_view name) const {
    std::vector<PastValue> found;
    for_each_version(name, [&](PastValue& version) {
        found.push_back(std::move(version));
        return true;
    });
    return found;
}

ValueNotes StateMachine::notes_of(std::string_view name, Index index) const {
    ValueNotes found;
    for_each_version(name, [&](PastValue& version) {
        const bool is_it = version.index == index && version.bytes;
        if (is_it) {
            found = std::move(version.notes);
        }
        return !is_it;
    });
    return found;
}

}  // namespace cairn::fsm
