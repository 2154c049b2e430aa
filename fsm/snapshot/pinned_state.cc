#include "fsm/snapshot/pinned_state.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <utility>

#include "fsm/invariant.h"

namespace cairn::fsm {

namespace {

// Looking at a record takes at least as long as copying this many bytes. It counts like them, so
// that the time for a part is limited, also with many small or skipped values.
constexpr std::size_t record_cost_bytes = 128;

}  // namespace

PinnedState::PinnedState(const StateMachine& machine, std::size_t event_bytes_max)
    : event_bytes_max_(std::min(event_bytes_max, StateSizes::snapshot_event_bytes_max)),
      header_(snapshot::header_of(machine)),
      head_records_(snapshot::head_records(machine, machine.earlier_.grace_bytes())),
      catalog_(machine.catalog_),
      tokens_(machine.tokens_),
      event_{machine.applied_index_} {
    outcomes_.last = machine.applied_index_;
    const DeletedInOrder& deleted = machine.earlier_.deleted().in_order();
    deletions_.last = deleted.empty() ? 0 : deleted.rbegin()->first;
}

void PinnedState::rewind() {
    FSM_INVARIANT(is_repeatable_ || phase_ == Phase::header);
    is_repeatable_ = true;
    digest_ = {};
    phase_ = Phase::header;
    read_name_.clear();
    read_deletion_ = read_outcome_ = 0;
    records_.clear();
    bytes_ = nullptr;
    bytes_written_ = 0;
}

void PinnedState::preserve(const Stored& stored, Change change) {
    const bool pinned = stored.index() <= header_.applied_index;
    const bool unread = is_repeatable_ || (phase_ <= Phase::values && stored.name() > read_name_);
    if (!pinned || !unread) {
        return;
    }
    auto place = changed_.lower_bound(stored.name());
    if (place == changed_.end() || place->first != stored.name()) {
        std::unique_ptr<Stored> copy = stored.copy();
        const std::string_view name = copy->name();
        place = changed_.emplace_hint(place, name, Changed{std::move(copy)});
    }
    const std::uint64_t bytes =
        stored.data_bytes() - (change == Change::stays ? stored.bytes().size() : 0);
    changed_bytes_ += bytes - std::exchange(place->second.bytes, bytes);
}

bool PinnedState::read(const StateMachine& machine, std::size_t bytes_max, std::string& out) {
    Part part{out, std::max<std::size_t>(bytes_max, 1)};
    while (phase_ != Phase::done && part.bytes_left > 0) {
        switch (phase_) {
            case Phase::header:
                read_header(part);
                break;
            case Phase::values:
                read_values(machine, part);
                break;
            case Phase::deletions:
                read_deletions(machine, part);
                break;
            case Phase::outcomes:
                read_outcomes(machine, part);
                break;
            case Phase::tokens:
                read_tokens(part);
                break;
            case Phase::events:
                read_events(machine, part);
                break;
            default:
                snapshot::append_footer({header_.values, header_.outcomes, digest_.value()}, out);
                phase_ = Phase::done;
        }
    }
    return phase_ != Phase::done;
}

void PinnedState::read_header(Part& part) {
    snapshot::append_header(header_, part.out);
    snapshot::add_header(header_, digest_);
    part.spend(snapshot::header_bytes);
    for (const std::string& record : head_records_) {
        part.out += record;
        digest_.add(record);
        part.spend(record.size());
    }
    if (header_.version >= stores_version) {
        const std::string catalog = catalog_->encode();
        snapshot::append_catalog_head(catalog.size(), part.out);
        part.out += catalog;
        digest_.add(catalog);
        part.spend(snapshot::catalog_head_bytes + catalog.size());
    }
    phase_ = Phase::values;
}

void PinnedState::read_values(const StateMachine& machine, Part& part) {
    auto live = machine.values_.upper_bound(read_name_);
    auto changed = changed_.upper_bound(read_name_);
    while (part.bytes_left > 0) {
        if (write_record(part)) {
            continue;
        }
        const bool live_left = live != machine.values_.end();
        const bool changed_left = changed != changed_.end();
        if (!live_left && !changed_left) {
            phase_ = Phase::deletions;
            return;
        }
        if (live_left && changed_left && live->name() == changed->first) {
            ++live;  // written as it was
        } else if (!changed_left || (live_left && live->name() < changed->first)) {
            read_name_ = record_name_ = live->name();
            if (live->index() <= header_.applied_index) {
                snapshot::take_apart(*live, header_.version, records_);
            } else {
                part.spend(record_cost_bytes);
            }
            ++live;
        } else {
            read_name_ = record_name_ = changed->first;
            snapshot::take_apart(*changed->second.stored, header_.version, records_);
            changed_bytes_ -= is_repeatable_ ? 0 : changed->second.bytes;
            changed = is_repeatable_ ? std::next(changed) : changed_.erase(changed);
        }
    }
}

void PinnedState::read_deletions(const StateMachine& machine, Part& part) {
    const DeletedInOrder& all = machine.earlier_.deleted().in_order();
    auto live = all.upper_bound(read_deletion_);
    auto taken = deletions_.taken.upper_bound(read_deletion_);
    while (part.bytes_left > 0) {
        if (write_record(part)) {
            continue;
        }
        const bool live_left = live != all.end() && live->first <= deletions_.last;
        const bool taken_left = taken != deletions_.taken.end();
        if (!live_left && !taken_left) {
            phase_ = Phase::outcomes;
            return;
        }
        const bool is_live = !taken_left || (live_left && live->first < taken->first);
        const auto& [number, deleted] = is_live ? *live : *taken;
        read_deletion_ = number;
        deletions_.read = is_repeatable_ ? 0 : number;
        record_name_ = deleted.name;
        snapshot::take_apart(deleted, records_);
        if (is_live) {
            ++live;
        } else {
            taken = is_repeatable_ ? std::next(taken) : deletions_.taken.erase(taken);
        }
    }
}

void PinnedState::read_outcomes(const StateMachine& machine, Part& part) {
    const KeptOutcomes& kept = machine.kept_.outcomes();
    auto live = kept.upper_bound(read_outcome_);
    auto forgotten = outcomes_.forgotten.upper_bound(read_outcome_);
    while (part.bytes_left > 0) {
        if (bytes_ != nullptr) {
            write_bytes(part);
            continue;
        }
        const bool live_left = live != kept.end() && live->first <= outcomes_.last;
        const bool forgotten_left = forgotten != outcomes_.forgotten.end();
        if (!live_left && !forgotten_left) {
            phase_ = header_.version < tokens_version ? Phase::footer : Phase::tokens;
            return;
        }
        if (!forgotten_left || (live_left && live->first < forgotten->first)) {
            write_outcome(live->first, live->second, part);
            ++live;
        } else {
            if (live_left && live->first == forgotten->first) {
                ++live;  // written as it was
            }
            write_outcome(forgotten->first, forgotten->second, part);
            forgotten =
                is_repeatable_ ? std::next(forgotten) : outcomes_.forgotten.erase(forgotten);
        }
    }
}

void PinnedState::read_tokens(Part& part) {
    if (bytes_ == nullptr) {
        bytes_ = Bytes(tokens_->encode());
        snapshot::append_tokens_head(bytes_.size(), part.out);
        digest_.add(bytes_.size());
        part.spend(snapshot::tokens_head_bytes);
    }
    while (bytes_ != nullptr && part.bytes_left > 0) {
        write_bytes(part);
    }
    if (bytes_ == nullptr) {
        phase_ = header_.version < transactions_version ? Phase::footer : Phase::events;
    }
}

void PinnedState::read_events(const StateMachine& machine, Part& part) {
    const History& history = machine.history_;
    std::size_t age = history.size_after(event_);
    while (part.bytes_left > 0) {
        if (bytes_ != nullptr) {
            write_bytes(part);
            continue;
        }
        const Event* const next = history.from_newest(age);
        const bool has_values = next != nullptr && next->value.bytes;
        const bool has_room =
            event_bytes_ < event_bytes_max_ && event_count_ < HistoryOptions().events_max;
        const Event* const event = has_values && has_room ? next : nullptr;
        if (write_overdue(history, event == nullptr ? 0 : event->at_index, part)) {
            continue;
        }
        ++age;
        ++event_count_;
        if (event != nullptr && header_.version >= attributes_version) {
            write_extras(*event, part);
        }
        const std::size_t before = part.out.size();
        if (event != nullptr) {
            event_ = {event->at_index, event->at_position};
            // The state itself says what was overdue at its last entry.
            const bool has_mark = event->last_of_index && event->at_index < header_.applied_index;
            snapshot::append_event(*event, has_mark ? history.overdue_time_ns(event->at_index) : 0,
                                   part.out);
            bytes_ = event->value.bytes;
            next_bytes_ = event->prev_value ? event->prev_value->bytes : nullptr;
        } else {
            const bool has_all = next == nullptr && !is_repeatable_;
            snapshot::append_oldest(has_all ? std::min(event_, history.oldest()) : event_,
                                    part.out);
            phase_ = Phase::footer;
        }
        digest_.add(std::string_view(part.out).substr(before));
        part.spend(part.out.size() - before);
        if (event == nullptr) {
            return;
        }
        event_bytes_ +=
            part.out.size() - before + bytes_.size() + (next_bytes_ ? next_bytes_.size() : 0);
    }
}

bool PinnedState::write_overdue(const History& history, Index index, Part& part) {
    const Index found =
        is_repeatable_ ? 0 : history.overdue_before(std::min(overdue_index_, event_.index));
    if (found <= index || header_.version < stores_version) {
        return false;
    }
    overdue_index_ = found;
    const std::size_t before = part.out.size();
    snapshot::append_overdue({found, history.overdue_time_ns(found)}, part.out);
    digest_.add(std::string_view(part.out).substr(before));
    part.spend(part.out.size() - before);
    return true;
}

void PinnedState::write_extras(const Event& event, Part& part) {
    const Value* const prev_value = event.prev_value ? &*event.prev_value : nullptr;
    const std::string fields = snapshot::fields_of_event(event.value, prev_value);
    std::string leases;
    snapshot::append_extras(
        {.lease = event.value.lease, .prev_lease = prev_value ? prev_value->lease : nullptr},
        leases);
    for (const std::string_view record : {std::string_view(fields), std::string_view(leases)}) {
        if (!record.empty()) {
            part.out += record;
            digest_.add(record);
            part.spend(record.size());
            event_bytes_ += record.size();
        }
    }
}

bool PinnedState::write_record(Part& part) {
    if (bytes_ != nullptr) {
        write_bytes(part);
        return true;
    }
    if (records_.empty()) {
        return false;
    }
    snapshot::Record& record = records_.back();
    const std::size_t before = part.out.size();
    snapshot::append_record(record_name_, record, part.out);
    snapshot::add_record(record_name_, record, digest_);
    part.spend(part.out.size() - before + record_cost_bytes);
    bytes_ = std::move(record.bytes);
    records_.pop_back();
    return true;
}

void PinnedState::write_outcome(Index index, const KeptOutcome& outcome, Part& part) {
    read_outcome_ = index;
    outcomes_.read = is_repeatable_ ? 0 : index;
    const std::size_t before = part.out.size();
    snapshot::append_outcome_head(index, outcome, part.out);
    snapshot::add_outcome_head(index, outcome, digest_);
    part.spend(part.out.size() - before);
    if (const Value* const value = snapshot::value_of(outcome.output)) {
        bytes_ = value->bytes;
    }
}

void PinnedState::write_bytes(Part& part) {
    std::string_view rest = std::string_view(*bytes_).substr(bytes_written_);
    // The digest takes multiples of 8 bytes.
    const std::size_t cut = std::max<std::size_t>(part.bytes_left & ~std::size_t{7}, 8);
    const bool last = rest.size() <= cut;
    rest = rest.substr(0, cut);
    part.out += rest;
    digest_.add_part(rest);
    part.spend(rest.size());
    bytes_written_ = last ? 0 : bytes_written_ + rest.size();
    if (last) {
        bytes_ = std::exchange(next_bytes_, nullptr);
    }
}

}  // namespace cairn::fsm
