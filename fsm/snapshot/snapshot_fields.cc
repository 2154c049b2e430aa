// SnapshotLoader: checks the fields of values and events. Encoding them again finds unknown and
// misplaced ones.
#include <utility>

#include "fsm/snapshot/snapshot.h"

namespace cairn::fsm {

bool SnapshotLoader::set_counts(Value& value, Index first_index, std::uint64_t overwrites) const {
    value.first_index = first_index;
    value.overwrites = overwrites;
    return (first_index == 0) == (overwrites == 0) && first_index < value.index;
}

bool SnapshotLoader::set_marks(Marks& marks, std::uint64_t bits) const {
    const std::optional<Marks> decoded = Marks::decode(bits);
    marks = decoded.value_or(Marks());
    return bits == 0 || (decoded && header_.version >= marks_version);
}

bool SnapshotLoader::take_version_fields(snapshot::Record& record, Value& value) {
    if (fields_record_.empty()) {
        return true;
    }
    record.fields = std::exchange(fields_record_, {});
    const Move move{fields_.moved_from(), fields_.moved_to()};
    const auto fits = [this](std::string_view name) {
        return name.empty() || (header_.version >= moves_version && is_name(name));
    };
    const bool is_current = record.bytes && !record.is_older;
    if (!fits(move.from) || !fits(move.to) ||
        (is_current && !set_counts(value, fields_.first_index(), fields_.overwrites()))) {
        return false;
    }
    if (!move.empty()) {
        record.notes.attribution = record.notes.attribution.with(move);
    }
    return snapshot::fields_of_version(value.first_index, value.overwrites, move) == record.fields;
}

bool SnapshotLoader::take_event_fields(Event& event) {
    if (fields_record_.empty()) {
        return true;
    }
    Value* const prev_value = event.prev_value ? &*event.prev_value : nullptr;
    return set_counts(event.value, fields_.first_index(), fields_.overwrites()) &&
           set_marks(event.value.marks, fields_.marks()) &&
           (prev_value == nullptr ||
            (set_counts(*prev_value, fields_.prev_first_index(), fields_.prev_overwrites()) &&
             set_marks(prev_value->marks, fields_.prev_marks()))) &&
           snapshot::fields_of_event(event.value, prev_value) == std::exchange(fields_record_, {});
}

}  // namespace cairn::fsm
