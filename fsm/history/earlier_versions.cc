#include "fsm/history/earlier_versions.h"

#include <algorithm>
#include <utility>

#include "fsm/snapshot/pinned_state.h"

namespace cairn::fsm {

namespace {

Marks past_marks(const Value& value) {
    return value.is_lock() ? Marks(LockMark::lock, value.marks.type()) : value.marks;
}

}  // namespace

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

bool Past::is_worth_moving(const RelocationFilter& filter) const {
    const auto has_bytes_to_move = [&filter](const PastValue& version) {
        return version.bytes.is_worth_moving(filter) || version.lease.is_worth_moving(filter);
    };
    return (!ring_.empty() && filter.accepts(ring_.data(), ring_.capacity() * sizeof(PastValue))) ||
           std::ranges::any_of(ring_, has_bytes_to_move);
}

std::size_t Past::relocate(const RelocationFilter& filter) {
    ring_ = std::vector<PastValue>(ring_);
    std::size_t copied_bytes = 0;
    for (PastValue& version : ring_) {
        copied_bytes += version.bytes.relocate(filter) + version.lease.relocate(filter);
    }
    return copied_bytes;
}

std::int64_t EarlierVersions::remember(const Context& context, PastValue old, Past& past) {
    const std::uint64_t added = budget_bytes(old);
    std::uint64_t dropped = 0;
    if (const std::optional<PastValue> oldest = past.add(std::move(old))) {
        dropped = budget_bytes(*oldest);
    }
    bytes_ += added - dropped;
    grace_bytes_ -= std::min(grace_bytes_, added);
    if (context.version < limits_version && !trim_deleted(context)) {
        const std::uint64_t own = budget_bytes(past);
        bytes_ -= own;
        dropped += own;
        past.clear();
    }
    return static_cast<std::int64_t>(added - dropped);
}

bool EarlierVersions::trim_deleted(const Context& context) {
    constexpr int forgotten_max = 100;  // with one write
    for (int i = 0; i < forgotten_max && exceeds(context.bytes_max) && !deleted_.empty(); ++i) {
        forget(context, deleted_.oldest());
    }
    return !exceeds(context.bytes_max);
}

void EarlierVersions::trim(const Context& context, std::size_t count) {
    while (count > 0 && exceeds(context.bytes_max)) {
        const std::string_view name = shares_.first();
        Stored* const stored = context.values.find(name);
        if (stored == nullptr) {
            forget(context, *deleted_.find(name));
        } else if (shares_.postpone(*stored)) {
            continue;  // at most once for each time that a value was overwritten
        } else {
            if (context.pinned != nullptr) {
                context.pinned->preserve(*stored, PinnedState::Change::stays);
            }
            const std::uint64_t bytes = budget_bytes(stored->past_to_change()->take_oldest());
            bytes_ -= bytes;
            shares_.update(*stored, -static_cast<std::int64_t>(bytes));
        }
        --count;
    }
}

void EarlierVersions::forget(const Context& context, DeletedValue& deleted) {
    const DeletedValue taken = take_deleted(context, deleted);
    bytes_ -= budget_bytes(taken.past);
}

void EarlierVersions::forget_until(const Context& context, Index index) {
    for (const Stored& each : context.values) {
        if (each.past().size() == 0) {
            continue;
        }
        Stored& stored = *context.values.find(each.name());
        if (context.pinned != nullptr) {
            context.pinned->preserve(stored, PinnedState::Change::stays);
        }
        const std::uint64_t bytes = forget_ended(*stored.past_to_change(), stored.index(), index);
        shares_.update(stored, -static_cast<std::int64_t>(bytes));
    }
    // Taking each out and adding it again keeps their order, and serves a snapshot in progress.
    for (std::size_t left = deleted_.in_order().size(); left > 0; --left) {
        if (deleted_.oldest().deletion.index <= index) {
            forget(context, deleted_.oldest());
            continue;
        }
        DeletedValue deleted = take_deleted(context, deleted_.oldest());
        forget_ended(deleted.past, deleted.deletion.index, index);
        add_deleted(std::move(deleted));
    }
}

std::uint64_t EarlierVersions::forget_ended(Past& past, Index next, Index index) {
    std::uint64_t bytes = 0;
    while (past.size() > 0 && (past.size() > 1 ? past.at(past.size() - 2).index : next) <= index) {
        bytes += budget_bytes(past.take_oldest());
    }
    bytes_ -= bytes;
    return bytes;
}

DeletedValue EarlierVersions::take_deleted(const Context& context, DeletedValue& deleted) {
    shares_.remove(deleted);
    bytes_ -= budget_bytes(deleted);
    return deleted_.take(deleted.name,
                         context.pinned != nullptr ? context.pinned->deletions() : nullptr);
}

void EarlierVersions::add_deleted(DeletedValue deleted) {
    bytes_ += budget_bytes(deleted);
    shares_.add(deleted_.add(std::move(deleted)));
}

std::int64_t EarlierVersions::keep_replaced(const Context& context, StoredValue& old, Past& past) {
    const Marks marks = context.version >= marks_version ? past_marks(old) : Marks();
    return remember(context,
                    {std::move(old.bytes), old.index, std::move(old.notes),
                     context.version >= attributes_version ? std::move(old.lease) : nullptr, marks},
                    past);
}

void EarlierVersions::keep_deletion(const Context& context, std::string name, StoredValue&& removed,
                                    PastValue deletion) {
    keep_replaced(context, removed, removed.past);
    add_deleted({std::move(name), std::move(deletion), std::move(removed.past)});
}

void EarlierVersions::revive(const Context& context, std::string_view name, Past& past) {
    if (DeletedValue* const found = deleted_.empty() ? nullptr : deleted_.find(name)) {
        DeletedValue deleted = take_deleted(context, *found);
        past = std::move(deleted.past);
        remember(context, std::move(deleted.deletion), past);
    }
}

template <typename Use>
void EarlierVersions::for_each_version(const StoredValues& values, const WriteTimes& times,
                                       std::string_view name, Use use) const {
    PastValue newest;
    const Past* past = nullptr;
    if (const Stored* const stored = values.find(name)) {
        newest = {stored->bytes(), stored->index(), stored->notes(), stored->lease(),
                  past_marks(stored->value())};
        past = &stored->past();
    } else if (const DeletedValue* const deleted = deleted_.find(name)) {
        newest = deleted->deletion;
        past = &deleted->past;
    } else {
        return;
    }
    for (std::size_t age = 0; age <= past->size(); ++age) {
        PastValue version = age == 0 ? newest : past->at(age - 1);
        version.notes.time_ns = times.utc_ns(version.index, version.notes.time_ns);
        version.notes.is_truncated = age == past->size() && past->is_truncated;
        if (!use(version)) {
            return;
        }
    }
}

std::vector<PastValue> EarlierVersions::of(const StoredValues& values, const WriteTimes& times,
                                           std::string_view name) const {
    std::vector<PastValue> found;
    for_each_version(values, times, name, [&](PastValue& version) {
        found.push_back(std::move(version));
        return true;
    });
    return found;
}

ValueNotes EarlierVersions::notes_of(const StoredValues& values, const WriteTimes& times,
                                     std::string_view name, Index index) const {
    ValueNotes found;
    for_each_version(values, times, name, [&](PastValue& version) {
        const bool is_it = version.index == index && version.bytes;
        if (is_it) {
            found = std::move(version.notes);
        }
        return !is_it;
    });
    return found;
}

}  // namespace cairn::fsm
