// The earlier versions of values, also of deleted ones.
#include <algorithm>
#include <utility>

#include "fsm/pinned_state.h"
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

PastValue Past::take_oldest() {
    std::rotate(ring_.begin(), ring_.begin() + std::exchange(next_, 0), ring_.end());
    PastValue oldest = std::move(ring_.front());
    ring_.erase(ring_.begin());
    if (2 * ring_.size() < ring_.capacity()) {
        ring_.shrink_to_fit();
    }
    is_truncated = true;
    return oldest;
}

void Past::clear() {
    is_truncated = is_truncated || !ring_.empty();
    std::vector<PastValue>().swap(ring_);  // gives the memory back
    next_ = 0;
}

void Past::relocate() {
    ring_ = std::vector<PastValue>(ring_);
    for (PastValue& version : ring_) {
        version.bytes.relocate();
        version.lease.relocate();
    }
}

ValueNotes StateMachine::notes() const {
    return {.time_ns = version_ >= attributes_version ? utc_of(time_ns_, utc_offset_ns_) : time_ns_,
            .by = author_};
}

PastValue StateMachine::to_past(StoredValue& value) const {
    return {std::move(value.bytes), value.index, std::move(value.notes),
            version_ >= attributes_version ? std::move(value.lease) : nullptr};
}

std::int64_t StateMachine::remember(PastValue old, Past& past) {
    const std::uint64_t added = budget_bytes(old);
    std::uint64_t dropped = 0;
    if (const std::optional<PastValue> oldest = past.add(std::move(old))) {
        dropped = budget_bytes(*oldest);
    }
    history_bytes_ += added - dropped;
    versions_grace_bytes_ -= std::min(versions_grace_bytes_, added);
    if (version_ < limits_version && !make_room_among_deleted()) {
        const std::uint64_t own = budget_bytes(past);
        history_bytes_ -= own;
        dropped += own;
        past.clear();
    }
    return static_cast<std::int64_t>(added - dropped);
}

bool StateMachine::make_room_among_deleted() {
    constexpr int forgotten_max = 100;  // with one write
    for (int i = 0; i < forgotten_max && has_too_many_versions() && !deleted_.empty(); ++i) {
        forget(deleted_.oldest());
    }
    return !has_too_many_versions();
}

void StateMachine::forget_versions(std::size_t count) {
    while (count > 0 && has_too_many_versions()) {
        const std::string_view name = version_shares_.first();
        Stored* const stored = values_.find(name);
        if (stored == nullptr) {
            forget(*deleted_.find(name));
        } else if (version_shares_.postpone(*stored)) {
            continue;  // at most once for each time that a value was overwritten
        } else {
            if (pinned_) {
                pinned_->preserve(*stored, PinnedState::Change::stays);
            }
            const std::uint64_t bytes = budget_bytes(stored->past_to_change()->take_oldest());
            history_bytes_ -= bytes;
            version_shares_.update(*stored, -static_cast<std::int64_t>(bytes));
        }
        --count;
    }
}

void StateMachine::forget(DeletedValue& deleted) {
    const DeletedValue taken = take_deleted(deleted);
    history_bytes_ -= budget_bytes(taken.past);
}

void StateMachine::forget_until(Index index) {
    forgotten_index_ = std::max(forgotten_index_, index);
    history_.forget(index);
    if (version_ >= erased_results_version) {
        kept_.erase_values(index, values_, pinned_outcomes());
    }
    for (const Stored& each : values_) {
        if (each.past().size() == 0) {
            continue;
        }
        Stored& stored = *values_.find(each.name());
        if (pinned_) {
            pinned_->preserve(stored, PinnedState::Change::stays);
        }
        const std::uint64_t bytes = forget_ended(*stored.past_to_change(), stored.index(), index);
        version_shares_.update(stored, -static_cast<std::int64_t>(bytes));
    }
    // Taking each out and adding it again keeps their order, and serves a snapshot in progress.
    for (std::size_t left = deleted_.in_order().size(); left > 0; --left) {
        if (deleted_.oldest().deletion.index <= index) {
            forget(deleted_.oldest());
            continue;
        }
        DeletedValue deleted = take_deleted(deleted_.oldest());
        forget_ended(deleted.past, deleted.deletion.index, index);
        add_deleted(std::move(deleted));
    }
}

std::uint64_t StateMachine::forget_ended(Past& past, Index next, Index index) {
    std::uint64_t bytes = 0;
    while (past.size() > 0 && (past.size() > 1 ? past.at(past.size() - 2).index : next) <= index) {
        bytes += budget_bytes(past.take_oldest());
    }
    history_bytes_ -= bytes;
    return bytes;
}

DeletedValue StateMachine::take_deleted(DeletedValue& deleted) {
    version_shares_.remove(deleted);
    history_bytes_ -= budget_bytes(deleted);
    return deleted_.take(deleted.name, pinned_deletions());
}

void StateMachine::add_deleted(DeletedValue deleted) {
    history_bytes_ += budget_bytes(deleted);
    version_shares_.add(deleted_.add(std::move(deleted)));
}

void StateMachine::keep_deletion(std::string name, StoredValue&& removed, bool expired) {
    PastValue deletion{.index = applied_index_, .notes = notes()};
    deletion.notes.expired = expired;
    if (expired) {
        deletion.notes.by = nullptr;
    }
    remember(to_past(removed), removed.past);
    add_deleted({std::move(name), std::move(deletion), std::move(removed.past)});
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
