#include "fsm/snapshot_format.h"

#include <utility>

#include "fsm/invariant.h"
#include "fsm/text.h"

namespace cairn::fsm::snapshot {

namespace {

static_assert(name_bytes_max <= UINT16_MAX && idempotency_key_bytes_max <= UINT8_MAX);

template <std::size_t size>
void append(std::uint64_t number, std::string& out) {
    char bytes[size];
    for (std::size_t i = 0; i < size; ++i) {
        bytes[i] = static_cast<char>(number >> (8 * i));
    }
    out.append(bytes, size);
}

void append_signed(std::int64_t number, std::string& out) {
    append<8>(static_cast<std::uint64_t>(number), out);
}

constexpr std::uint64_t deletion_flag = 1;
constexpr std::uint64_t expired_flag = 2;
constexpr std::uint64_t older_flag = 4;
constexpr std::uint64_t truncated_flag = 8;
constexpr std::uint64_t expired_event_flag = 4;

std::uint64_t flags_of(const Record& record) {
    return (record.bytes ? 0 : deletion_flag) | (record.notes.expired ? expired_flag : 0) |
           (record.is_older ? older_flag : 0) | (record.notes.is_truncated ? truncated_flag : 0);
}

std::string_view text_of(const Bytes& text) {
    return text ? std::string_view(*text) : std::string_view();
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
                           .notes = older.notes});
    }
    records.back().notes.is_truncated = past.is_truncated;
}

// Reads numbers from the front.
class Fields {
 public:
    explicit Fields(std::string_view bytes) : rest_(bytes) {}

    std::uint64_t next(std::size_t size) {
        FSM_INVARIANT(rest_.size() >= size);
        std::uint64_t number = 0;
        for (std::size_t i = 0; i < size; ++i) {
            number |= std::uint64_t{static_cast<unsigned char>(rest_[i])} << (8 * i);
        }
        rest_.remove_prefix(size);
        return number;
    }
    std::int64_t next_signed() { return static_cast<std::int64_t>(next(8)); }
    std::uint8_t next_byte() { return static_cast<std::uint8_t>(next(1)); }

 private:
    std::string_view rest_;
};

}  // namespace

void append_header(const Header& header, std::string& out) {
    out += magic;
    append<4>(header.version, out);
    append<8>(header.applied_index, out);
    append_signed(header.time_ns, out);
    append_signed(header.utc_offset_ns, out);
    append<8>(header.values, out);
    append<8>(header.outcomes, out);
}

void take_apart(const Stored& stored, Version version, std::vector<Record>& records) {
    records.push_back({.bytes = stored.bytes(),
                       .index = stored.index(),
                       .deadline_ns = stored.deadline_ns(),
                       .has_notes = version >= transactions_version,
                       .lease = stored.lease(),
                       .notes = stored.notes()});
    take_older(stored.past(), records);
}

void take_apart(const DeletedValue& deleted, std::vector<Record>& records) {
    records.push_back(
        {.index = deleted.deletion.index, .has_notes = true, .notes = deleted.deletion.notes});
    take_older(deleted.past, records);
}

void append_record(std::string_view name, const Record& record, std::string& out) {
    if (record.has_notes) {
        out += notes_tag;
        append<1>(flags_of(record), out);
        append_signed(record.notes.time_ns, out);
        append<1>(text_of(record.notes.by).size(), out);
        append<2>(text_of(record.lease).size(), out);
        out += text_of(record.notes.by);
        out += text_of(record.lease);
    }
    out += value_tag;
    append<2>(name.size(), out);
    append<4>(bytes_in(record).size(), out);
    append<8>(record.index, out);
    append_signed(record.deadline_ns, out);
    out += name;
}

void append_outcome_head(Index entry_index, const KeptOutcome& outcome, std::string& out) {
    const Output& output = outcome.output;
    const Value* const value = value_of(output);
    out += outcome_tag;
    append<1>(outcome.key.size(), out);
    append<4>(value != nullptr ? value->bytes.size() : 0, out);
    append<8>(entry_index, out);
    append_signed(outcome.deadline_ns, out);
    append<8>(outcome.fingerprint, out);
    append<1>(static_cast<std::uint64_t>(output.status), out);
    append<1>(static_cast<std::uint64_t>(output.kind), out);
    append<1>(output.created ? 1 : 0, out);
    append<8>(output.index, out);
    append<8>(value != nullptr ? value->index : 0, out);
    append_signed(value != nullptr ? value->deadline_ns : 0, out);
    out += outcome.key;
}

void append_tokens_head(std::size_t bytes, std::string& out) {
    out += tokens_tag;
    append<4>(bytes, out);
}

void append_event(const Event& event, std::int64_t overdue_ns, std::string& out) {
    const auto append_value = [&](const Value* value) {
        append<4>(value != nullptr ? value->bytes.size() : 0, out);
        append<8>(value != nullptr ? value->index : 0, out);
        append_signed(value != nullptr ? value->deadline_ns : 0, out);
    };
    out += event_tag;
    append<1>(static_cast<std::uint64_t>(event.kind) | (event.expired ? expired_event_flag : 0),
              out);
    append<8>(event.at_index, out);
    append<4>(event.at_position, out);
    append_signed(overdue_ns, out);
    append<2>(event.name.size(), out);
    append_value(&event.value);
    append_value(event.prev_value ? &*event.prev_value : nullptr);
    out += event.name;
}

void append_oldest(const Cursor& place, std::string& out) {
    out += oldest_tag;
    append<8>(place.index, out);
    append<4>(place.position, out);
}

void append_footer(const Footer& footer, std::string& out) {
    out += footer_tag;
    append<8>(footer.values, out);
    append<8>(footer.outcomes, out);
    append<8>(footer.digest, out);
}

bool decode_header(std::string_view bytes, Header& header) {
    if (!bytes.starts_with(magic)) {
        return false;
    }
    Fields fields(bytes.substr(magic.size()));
    header.version = static_cast<Version>(fields.next(4));
    if (header.version == 0) {
        return false;
    }
    if (header.version > latest_version) {
        return true;
    }
    header.applied_index = fields.next(8);
    header.time_ns = fields.next_signed();
    header.utc_offset_ns = fields.next_signed();
    header.values = fields.next(8);
    header.outcomes = fields.next(8);
    return true;
}

std::optional<NotesHead> decode_notes_head(std::string_view bytes) {
    Fields fields(bytes.substr(1));
    const std::uint64_t flags = fields.next(1);
    NotesHead head{.is_deletion = (flags & deletion_flag) != 0,
                   .is_older = (flags & older_flag) != 0,
                   .notes = {.time_ns = fields.next_signed(),
                             .expired = (flags & expired_flag) != 0,
                             .is_truncated = (flags & truncated_flag) != 0}};
    head.by_bytes = fields.next(1);
    head.lease_bytes = fields.next(2);
    return flags < 2 * truncated_flag ? std::optional(head) : std::nullopt;
}

// The fields are initialized, and so read, in the order of the list.
ValueHead decode_value_head(std::string_view bytes) {
    Fields fields(bytes.substr(1));
    return {.name_bytes = fields.next(2),
            .bytes = fields.next(4),
            .index = fields.next(8),
            .deadline_ns = fields.next_signed()};
}

OutcomeHead decode_outcome_head(std::string_view bytes) {
    Fields fields(bytes.substr(1));
    return {.key_bytes = fields.next(1),
            .bytes = fields.next(4),
            .entry_index = fields.next(8),
            .deadline_ns = fields.next_signed(),
            .fingerprint = fields.next(8),
            .status = fields.next_byte(),
            .kind = fields.next_byte(),
            .created = fields.next_byte(),
            .index = fields.next(8),
            .value_index = fields.next(8),
            .value_deadline_ns = fields.next_signed()};
}

std::size_t decode_tokens_head(std::string_view bytes) {
    return Fields(bytes.substr(1)).next(4);
}

EventHead decode_event_head(std::string_view bytes) {
    Fields fields(bytes.substr(1));
    const std::uint64_t kind = fields.next(1);
    const auto next_value = [&] {
        return ValueHead{
            .bytes = fields.next(4), .index = fields.next(8), .deadline_ns = fields.next_signed()};
    };
    return {.kind = static_cast<std::uint8_t>(kind & ~expired_event_flag),
            .expired = (kind & expired_event_flag) != 0,
            .at_index = fields.next(8),
            .at_position = static_cast<std::uint32_t>(fields.next(4)),
            .overdue_ns = fields.next_signed(),
            .name_bytes = fields.next(2),
            .value = next_value(),
            .prev_value = next_value()};
}

Cursor decode_oldest(std::string_view bytes) {
    Fields fields(bytes.substr(1));
    return {.index = fields.next(8), .position = static_cast<std::uint32_t>(fields.next(4))};
}

Footer decode_footer(std::string_view bytes) {
    Fields fields(bytes.substr(1));
    return {.values = fields.next(8), .outcomes = fields.next(8), .digest = fields.next(8)};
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
    if (record.has_notes) {
        digest.add(flags_of(record));
        digest.add(static_cast<std::uint64_t>(record.notes.time_ns));
        digest.add(text_of(record.notes.by));
        digest.add(text_of(record.lease));
    }
    digest.add(name);
    digest.add(record.index);
    digest.add(static_cast<std::uint64_t>(record.deadline_ns));
    digest.add(bytes_in(record).size());
}

void add_outcome_head(Index entry_index, const KeptOutcome& outcome, Digest& digest) {
    const Output& output = outcome.output;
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
