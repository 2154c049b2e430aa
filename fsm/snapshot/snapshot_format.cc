#include "fsm/snapshot/snapshot_format.h"

#include <array>
#include <bit>
#include <cstring>
#include <utility>

#include "cairn/server/v1/command.pb.h"
#include "fsm/serialize.h"
#include "fsm/state_machine.h"
#include "fsm/text.h"

namespace cairn::fsm::snapshot {

namespace {

static_assert(any_name_bytes_max <= UINT16_MAX && idempotency_key_bytes_max <= UINT8_MAX);
static_assert(magic.size() + sizeof(Header) == header_bytes && sizeof(ClockPeriod) == period_bytes);
static_assert(1 + sizeof(LimitsRecord) == limits_bytes && 1 + sizeof(Footer) == footer_bytes &&
              1 + sizeof(NotesHead) == notes_head_bytes &&
              1 + sizeof(ValueHead) == value_head_bytes &&
              1 + sizeof(ExtrasHead) == extras_head_bytes &&
              1 + sizeof(OutcomeHead) == outcome_head_bytes &&
              1 + sizeof(EventHead) == event_head_bytes && 1 + sizeof(Overdue) == overdue_bytes);

// Appends each number with its size in bytes, little-endian.
template <std::size_t... sizes>
void append(std::string& out, auto... numbers) {
    static_assert(std::endian::native == std::endian::little);
    std::array<char, (sizes + ...)> bytes;  // one append is faster than one for each number
    char* next = bytes.data();
    const auto put = [&next](std::size_t size, std::uint64_t number) {
        std::memcpy(next, &number, size);
        next += size;
    };
    (put(sizes, static_cast<std::uint64_t>(numbers)), ...);
    out.append(bytes.data(), bytes.size());
}

// The size, index and deadline of a value; zeros if there is none.
EventValue head_of(const Value* value) {
    if (value == nullptr) {
        return {};
    }
    return {static_cast<std::uint32_t>(value->bytes.size()), value->index, value->deadline_ns};
}

std::uint64_t flags_of(const Record& record) {
    return (record.bytes ? 0 : NotesHead::deletion) |
           (record.notes.expired ? NotesHead::expired : 0) |
           (record.is_older ? NotesHead::older : 0) |
           (record.notes.is_truncated ? NotesHead::truncated : 0) |
           std::uint64_t{record.marks.bits()} << NotesHead::marks_shift;
}

Extras extras_of(const KeptOutcome& outcome) {
    const Value* const value = value_of(outcome.output);
    return {.owner = outcome.owner, .lease = value == nullptr ? nullptr : value->lease};
}

void take_older(const Past& past, std::vector<Record>& records) {
    for (std::size_t age = 0; age < past.size(); ++age) {
        past.at(age).bytes.prefetch();
    }
    for (std::size_t age = 0; age < past.size(); ++age) {
        const PastValue& older = past.at(age);
        records.push_back({.bytes = older.bytes,
                           .index = older.index,
                           .has_notes = true,
                           .is_older = true,
                           .lease = older.lease,
                           .notes = older.notes,
                           .marks = older.marks,
                           .fields = fields_of_version(0, 0, older.notes.attribution.move())});
    }
    records.back().notes.is_truncated = past.is_truncated;
}

}  // namespace

Header header_of(const StateMachine& machine) {
    return {machine.version(),       machine.applied_index(), machine.time_ns(),
            machine.utc_offset_ns(), machine.size(),          machine.kept().outcomes().size()};
}

void append_header(const Header& header, std::string& out) {
    out += magic;
    append<4, 8, 8, 8, 8, 8>(out, header.version, header.applied_index, header.time_ns,
                             header.utc_offset_ns, header.values, header.outcomes);
}

std::vector<std::string> head_records(const StateMachine& machine,
                                      std::uint64_t versions_grace_bytes) {
    std::vector<std::string> records;
    if (machine.version() >= attributes_version) {
        append<1, 4>(records.emplace_back(), periods_tag, machine.write_times().periods().size());
        for (const ClockPeriod& period : machine.write_times().periods()) {
            append<8, 8>(records.back(), period.first, period.offset_ns);
        }
    }
    if (machine.version() >= limits_version) {
        const Limits& limits = machine.limits();
        append<1, 8, 8, 8, 8, 8>(records.emplace_back(), limits_tag, limits.data_bytes_max,
                                 limits.versions_bytes_max, limits.outcomes_max,
                                 limits.outcome_bytes_max, versions_grace_bytes);
    }
    if (machine.version() >= etcd_version) {
        records.push_back(fields_of(machine));
    }
    return records;
}

std::string fields_record(const server::v1::SnapshotFields& fields) {
    std::string record;
    if (const std::size_t bytes = fields.ByteSizeLong(); bytes > 0) {
        append<1, 2>(record, fields_tag, bytes);
        append_serialized(fields, record);
    }
    return record;
}

std::string fields_of(const StateMachine& machine) {
    server::v1::SnapshotFields fields;
    fields.set_revision(machine.revision());
    fields.set_compact_index(machine.compact_index());
    fields.set_forgotten_index(machine.forgotten_index());
    machine.freeze().encode(machine.version(), fields);
    return fields_record(fields);
}

std::string fields_of_version(Index first_index, std::uint64_t overwrites, Move move) {
    if (first_index == 0 && overwrites == 0 && move.empty()) {
        return {};
    }
    server::v1::SnapshotFields fields;
    fields.set_first_index(first_index);
    fields.set_overwrites(overwrites);
    if (!move.empty()) {
        fields.set_moved_from(std::string(move.from));
        fields.set_moved_to(std::string(move.to));
    }
    return fields_record(fields);
}

std::string fields_of_event(const Value& value, const Value* prev_value) {
    server::v1::SnapshotFields fields;
    fields.set_marks(value.marks.bits());
    fields.set_first_index(value.first_index);
    fields.set_overwrites(value.overwrites);
    if (prev_value != nullptr) {
        fields.set_prev_first_index(prev_value->first_index);
        fields.set_prev_overwrites(prev_value->overwrites);
        fields.set_prev_marks(prev_value->marks.bits());
    }
    return fields_record(fields);
}

void append_extras(const Extras& extras, std::string& out) {
    if (extras.empty()) {
        return;
    }
    const std::string_view lease = extras.lease.or_empty();
    const std::string_view prev_lease = extras.prev_lease.or_empty();
    append<1, 8, 2, 2>(out, extras_tag, extras.owner, lease.size(), prev_lease.size());
    out += lease;
    out += prev_lease;
}

void take_apart(const Stored& stored, Version version, std::vector<Record>& records) {
    Value value = stored.value();
    std::string fields =
        fields_of_version(value.first_index, value.overwrites, stored.attribution().move());
    records.push_back({.bytes = std::move(value.bytes),
                       .index = value.index,
                       .deadline_ns = value.deadline_ns,
                       .has_notes = version >= transactions_version,
                       .lease = std::move(value.lease),
                       .notes = stored.notes(),
                       .marks = value.marks,
                       .fields = std::move(fields)});
    take_older(stored.past(), records);
}

void take_apart(const DeletedValue& deleted, std::vector<Record>& records) {
    const PastValue& deletion = deleted.deletion;
    records.push_back({.index = deletion.index,
                       .has_notes = true,
                       .notes = deletion.notes,
                       .fields = fields_of_version(0, 0, deletion.notes.attribution.move())});
    take_older(deleted.past, records);
}

void append_record(std::string_view name, const Record& record, std::string& out) {
    out += record.fields;
    if (record.has_notes) {
        const std::string_view by = record.notes.attribution.author();
        const std::string_view lease = record.lease.or_empty();
        append<1, 1, 8, 1, 2>(out, notes_tag, flags_of(record), record.notes.time_ns, by.size(),
                              lease.size());
        out += by;
        out += lease;
        if (const std::string_view comment = record.notes.attribution.comment(); !comment.empty()) {
            append<1, 2>(out, comment_tag, comment.size());
            out += comment;
        }
    }
    append<1, 2, 4, 8, 8>(out, value_tag, name.size(), record.bytes.or_empty().size(), record.index,
                          record.deadline_ns);
    out += name;
}

void append_outcome_head(Index entry_index, const KeptOutcome& outcome, std::string& out) {
    const Output& output = outcome.output;
    const EventValue value = head_of(value_of(output));
    append_extras(extras_of(outcome), out);
    append<1, 1, 4>(out, outcome_tag, outcome.key.size(), value.bytes);
    append<8, 8, 8>(out, entry_index, outcome.deadline_ns, outcome.fingerprint);
    append<1, 1, 1, 8>(out, output.status, output.kind, output.created, output.index);
    append<8, 8>(out, value.index, value.deadline_ns);
    out += outcome.key;
}

void append_catalog_head(std::size_t bytes, std::string& out) {
    append<1, 4>(out, catalog_tag, bytes);
}

void append_tokens_head(std::size_t bytes, std::string& out) {
    append<1, 4>(out, tokens_tag, bytes);
}

void append_event(const Event& event, std::int64_t overdue_ns, std::string& out) {
    const std::uint64_t kind =
        static_cast<std::uint64_t>(event.kind) | (event.expired ? EventHead::expired_flag : 0);
    append<1, 1, 8, 4, 8, 2>(out, event_tag, kind, event.at_index, event.at_position, overdue_ns,
                             event.name.size());
    for (const EventValue& value :
         {head_of(&event.value), head_of(event.prev_value ? &*event.prev_value : nullptr)}) {
        append<4, 8, 8>(out, value.bytes, value.index, value.deadline_ns);
    }
    out += event.name;
}

void append_overdue(const Overdue& overdue, std::string& out) {
    append<1, 8, 8>(out, overdue_tag, overdue.index, overdue.time_ns);
}

void append_oldest(const Cursor& place, std::string& out) {
    append<1, 8, 4>(out, oldest_tag, place.index, place.position);
}

void append_footer(const Footer& footer, std::string& out) {
    append<1, 8, 8, 8>(out, footer_tag, footer.values, footer.outcomes, footer.digest);
}

bool decode_header(std::string_view bytes, Header& header) {
    header = decode<Header>(bytes, magic.size());
    return bytes.starts_with(magic) && header.version != 0;
}

std::optional<Head> split_head(std::string_view bytes) {
    Head head{.bytes = header_bytes};
    // Skips a record whose fixed part counts the units of its body.
    const auto take = [&](char tag, std::size_t fixed_bytes, std::size_t unit_bytes,
                          std::string_view& body) {
        const std::string_view rest = bytes.substr(head.bytes);
        if (rest.size() < fixed_bytes || rest[0] != tag) {
            return false;
        }
        std::uint32_t units = 0;
        std::memcpy(&units, rest.data() + 1, unit_bytes == 0 ? 0 : fixed_bytes - 1);
        const std::size_t body_bytes = unit_bytes * units;
        body = rest.substr(fixed_bytes, body_bytes);
        head.bytes += fixed_bytes + body.size();
        return body.size() == body_bytes;
    };
    std::string_view ignored;
    if (bytes.size() < header_bytes || !decode_header(bytes, head.header) ||
        !take(periods_tag, periods_head_bytes, period_bytes, ignored) ||
        !take(limits_tag, limits_bytes, 0, ignored)) {
        return std::nullopt;
    }
    head.periods_and_limits = bytes.substr(header_bytes, head.bytes - header_bytes);
    const bool is_whole = take(fields_tag, fields_head_bytes, 1, head.fields) &&
                          take(catalog_tag, catalog_head_bytes, 1, head.catalog);
    return is_whole ? std::optional(head) : std::nullopt;
}

const Value* value_of(const Output& output) {
    if (output.value) {
        return &*output.value;
    }
    return output.prev_value ? &*output.prev_value : nullptr;
}

void add_header(const Header& header, Digest& digest) {
    if (header.version > 1) {  // a state of version 1 keeps its digest
        digest.add(header.version);
    }
    digest.add(header.applied_index);
    digest.add(static_cast<std::uint64_t>(header.time_ns));
    digest.add(static_cast<std::uint64_t>(header.utc_offset_ns));
    digest.add(header.values);
    digest.add(header.outcomes);
}

void add_record(std::string_view name, const Record& record, Digest& digest) {
    if (!record.fields.empty()) {
        digest.add(record.fields);
    }
    if (record.has_notes) {
        digest.add(flags_of(record));
        digest.add(static_cast<std::uint64_t>(record.notes.time_ns));
        digest.add(record.notes.attribution.author());
        digest.add(record.lease.or_empty());
        if (const std::string_view comment = record.notes.attribution.comment(); !comment.empty()) {
            digest.add(comment);
        }
    }
    digest.add(name);
    digest.add(record.index);
    digest.add(static_cast<std::uint64_t>(record.deadline_ns));
    digest.add(record.bytes.or_empty().size());
}

void add_outcome_head(Index entry_index, const KeptOutcome& outcome, Digest& digest) {
    const Output& output = outcome.output;
    if (const Extras extras = extras_of(outcome); !extras.empty()) {
        digest.add(extras.owner);
        digest.add(extras.lease.or_empty());
    }
    digest.add(outcome.key);
    digest.add(entry_index);
    digest.add(static_cast<std::uint64_t>(outcome.deadline_ns));
    digest.add(outcome.fingerprint);
    digest.add(static_cast<std::uint64_t>(output.status));
    digest.add(static_cast<std::uint64_t>(output.kind));
    digest.add(output.created ? 1 : 0);
    digest.add(output.index);
    if (const Value* const value = value_of(output)) {
        digest.add(value->index);
        digest.add(static_cast<std::uint64_t>(value->deadline_ns));
        digest.add(value->bytes.size());
    }
}

}  // namespace cairn::fsm::snapshot
