// SnapshotLoader: reads the recent events, which are the last records of a snapshot.
#include <utility>

#include "fsm/snapshot/snapshot.h"

namespace cairn::fsm {

void SnapshotLoader::on_event_head() {
    event_ = snapshot::decode<snapshot::EventHead>(record_);
    if (event_.name_bytes == 0 || event_.name_bytes > any_name_bytes_max ||
        event_.value.bytes > value_bytes_max || event_.prev_value.bytes > value_bytes_max) {
        return fail("invalid length of a name or value in an event");
    }
    if (!is_event(event_)) {
        return fail("invalid event");
    }
    expect(event_.name_bytes + event_.value.bytes + event_.prev_value.bytes,
           &SnapshotLoader::on_event);
}

bool SnapshotLoader::is_event(const snapshot::EventHead& head) const {
    const bool is_deletion = head.kind() == Event::Kind::deleted;
    const bool is_update = head.kind() == Event::Kind::updated;
    const auto is_value = [&](const snapshot::EventValue& value) {
        return value.index != 0 && value.index <= head.at_index && is_deadline(value.deadline_ns);
    };
    const snapshot::EventValue& prev = head.prev_value;
    const bool only_adds_ttl = header_.version >= ttl_events_version &&
                               prev.index == head.value.index && prev.deadline_ns == 0 &&
                               head.value.deadline_ns != 0;
    return is_index(head.at_index) && head.at_position != Cursor::whole_entry &&
           head.overdue_ns >= 0 && head.overdue_ns <= header_.time_ns &&
           (head.overdue_ns == 0 || head.at_index < header_.applied_index) &&
           (is_update || is_deletion || head.kind() == Event::Kind::created) &&
           (is_deletion || !head.is_expired()) && is_value(head.value) &&
           (is_deletion || only_adds_ttl || head.value.index == head.at_index) &&
           (is_update ? is_value(prev)
                      : prev.bytes == 0 && prev.index == 0 && prev.deadline_ns == 0 &&
                            !extras_.prev_lease);
}

// Events before version 7 were written without leases. Only those of current values are known.
Bytes SnapshotLoader::lease_if_current(std::string_view name, Index index) const {
    const Stored* const stored =
        machine_.leases_.ties().empty() ? nullptr : machine_.values_.find(name);
    return stored != nullptr && stored->index() == index ? stored->lease() : nullptr;
}

void SnapshotLoader::on_event() {
    snapshot::Extras extras = std::exchange(extras_, {});
    const std::string_view all = record_;
    const std::size_t value_at = snapshot::event_head_bytes + event_.name_bytes;
    const auto value_of = [&](const snapshot::EventValue& head, std::size_t at) {
        return Value{Bytes(all.substr(at, head.bytes)), head.index, head.deadline_ns};
    };
    Event event{.kind = event_.kind(),
                .expired = event_.is_expired(),
                .at_index = event_.at_index,
                .at_position = event_.at_position,
                .name = std::string(all.substr(snapshot::event_head_bytes, event_.name_bytes)),
                .value = value_of(event_.value, value_at)};
    event.value.lease = header_.version >= attributes_version
                            ? std::move(extras.lease)
                            : lease_if_current(event.name, event.value.index);
    digest_.add(all.substr(0, value_at));
    digest_.add_part(*event.value.bytes);
    if (event_.prev_value.index != 0) {
        event.prev_value = value_of(event_.prev_value, value_at + event_.value.bytes);
        event.prev_value->lease = std::move(extras.prev_lease);
        digest_.add_part(*event.prev_value->bytes);
    }
    if (!take_event_fields(event)) {
        return fail("invalid fields of an event");
    }
    if (!is_name(event.name) || !machine_.history_.restore(std::move(event), event_.overdue_ns)) {
        return fail("an event with an invalid name, out of order, or too many events");
    }
    wait_for_tag();
}

void SnapshotLoader::on_overdue() {
    const auto [index, time_ns] = snapshot::decode<snapshot::Overdue>(record_);
    if (index >= header_.applied_index || time_ns > header_.time_ns ||
        !machine_.history_.restore_overdue(index, time_ns)) {
        return fail("invalid entry with overdue values");
    }
    digest_.add(record_);
    wait_for_tag();
}

void SnapshotLoader::on_oldest() {
    const Cursor oldest{snapshot::decode<Index>(record_),
                        snapshot::decode<std::uint32_t>(record_, 1 + sizeof(Index))};
    if (!machine_.history_.restore_oldest(oldest)) {
        return fail("the events don't go back so far");
    }
    digest_.add(record_);
    events_left_ = false;
    wait_for_tag();
}

}  // namespace cairn::fsm
