// The format of a snapshot's bytes, and how records go into the digest of the state. Plain
// functions, for any thread. fsm/snapshot/pinned_state.h writes snapshots, fsm/snapshot/snapshot.h
// reads them.
//
// A snapshot is a header, from version 7 the clock periods (fsm/history/write_times.h), from
// version 8 the limits, the values sorted by name (by byte), from version 5 each with notes and
// after its earlier versions, then deleted names in the order of their deletion, the outcomes kept
// for idempotency keys in the order of their entries, from version 4 the access tokens, from
// version 5 the recent events, newest first, and a footer. Numbers are little-endian:
//
//   header   magic[8] version:4 applied_index:8 time_ns:8 utc_offset_ns:8 values:8 outcomes:8
//   periods  'p' count:4 {first:8 offset_ns:8}[]
//   limits   'l' data_bytes:8 versions_bytes:8 outcomes:8 outcome_bytes:8 versions_grace_bytes:8
//   fields   'f' bytes:2 bytes[]   from version 10, after the limits and before each value or event
//            that has any. A SnapshotFields message of command.proto: new fields go there.
//   catalog  'c' bytes:4 bytes[]   from version 14, after the fields of the state
//   notes    'n' flags:1 time_ns:8 by_bytes:1 lease_bytes:2 by[] lease[]   before each value.
//            From version 26, the upper half of the flags has the value's marks
//   comment  'm' bytes:2 bytes[]   from version 25, between the notes and a value that has one
//   value    'v' name_bytes:2 bytes:4 index:8 deadline_ns:8 name[] bytes[]
//   extras   'x' owner:8 lease_bytes:2 prev_lease_bytes:2 lease[] prev_lease[]   from version 7,
//            before each outcome or event that has one of these
//   outcome  'k' key_bytes:1 bytes:4 entry_index:8 deadline_ns:8 fingerprint:8 status:1 kind:1
//            created:1 index:8 value_index:8 value_deadline_ns:8 key[] bytes[]
//   tokens   't' bytes:4 bytes[]
//   event    'h' kind:1 at_index:8 at_position:4 overdue_ns:8 name_bytes:2 bytes:4 index:8
//            deadline_ns:8 prev_bytes:4 prev_index:8 prev_deadline_ns:8 name[] bytes[] prev_bytes[]
//   overdue  'd' index:8 overdue_ns:8   from version 14, in order among the events: an entry that
//            left overdue values, and has no event here to say so
//   oldest   'o' index:8 position:4   the place from which the events are complete
//   footer   'e' values:8 outcomes:8 digest:8
//
// An outcome has at most one value: what was read, deleted or replaced, depending on its kind.
// Without one, the three fields of the value are 0, like those of an event without a previous
// value. Up to the tokens, the digest is that of the state and doesn't depend on this layout.
#pragma once

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include "fsm/history/deleted_values.h"
#include "fsm/history/history.h"
#include "fsm/idempotency.h"
#include "fsm/invariant.h"
#include "fsm/limits.h"
#include "fsm/types.h"
#include "fsm/values/stored.h"

namespace cairn::server::v1 {
class SnapshotFields;
}  // namespace cairn::server::v1

namespace cairn::fsm {

class StateMachine;

// Hash of a sequence of numbers and strings, the same on every platform and however a string is
// split. It shows that replicas agree and that a snapshot arrived intact; it is no defense against
// an attacker.
class Digest {
 public:
    void add(std::uint64_t number) {
        hash_ = (hash_ ^ number) * 0x9fb21c651e98df25;
        hash_ ^= hash_ >> 32;
    }

    // With the size, so that padding differs from zero bytes, and one string from two.
    void add(std::string_view bytes) {
        add(bytes.size());
        add_part(bytes);
    }

    // Part of a string whose size was added before. All parts but the last have a multiple of 8
    // bytes.
    void add_part(std::string_view bytes) {
        for (; bytes.size() >= 8; bytes.remove_prefix(8)) {
            add(little_endian(bytes.data(), 8));
        }
        if (!bytes.empty()) {
            add(little_endian(bytes.data(), bytes.size()));
        }
    }

    std::uint64_t value() const { return hash_; }

 private:
    static std::uint64_t little_endian(const char* bytes, std::size_t count) {
        static_assert(std::endian::native == std::endian::little);
        std::uint64_t word = 0;
        std::memcpy(&word, bytes, count);
        return word;
    }

    std::uint64_t hash_ = 0xcbf29ce484222325;
};

}  // namespace cairn::fsm

namespace cairn::fsm::snapshot {

constexpr std::string_view magic = "CairnFSM";

constexpr char periods_tag = 'p';
constexpr char limits_tag = 'l';
constexpr char fields_tag = 'f';
constexpr char catalog_tag = 'c';
constexpr char extras_tag = 'x';
constexpr char notes_tag = 'n';
constexpr char comment_tag = 'm';
constexpr char value_tag = 'v';
constexpr char outcome_tag = 'k';
constexpr char tokens_tag = 't';
constexpr char event_tag = 'h';
constexpr char overdue_tag = 'd';
constexpr char oldest_tag = 'o';
constexpr char footer_tag = 'e';

// A record without its name or key and without its value.
constexpr std::size_t header_bytes = 52;
constexpr std::size_t periods_head_bytes = 5;
constexpr std::size_t period_bytes = 16;
constexpr std::size_t limits_bytes = 41;
constexpr std::size_t fields_head_bytes = 3;
constexpr std::size_t catalog_head_bytes = 5;
constexpr std::size_t extras_head_bytes = 13;
constexpr std::size_t notes_head_bytes = 13;
constexpr std::size_t comment_head_bytes = 3;
constexpr std::size_t value_head_bytes = 23;
constexpr std::size_t outcome_head_bytes = 57;
constexpr std::size_t tokens_head_bytes = 5;
constexpr std::size_t event_head_bytes = 64;
constexpr std::size_t overdue_bytes = 17;
constexpr std::size_t oldest_bytes = 13;
constexpr std::size_t footer_bytes = 25;

struct [[gnu::packed]] Header {
    Version version = 1;  // of the cluster, and so of this layout
    Index applied_index = 0;
    std::int64_t time_ns = 0;
    std::int64_t utc_offset_ns = 0;
    std::uint64_t values = 0;
    std::uint64_t outcomes = 0;
};

// What comes before the values, from version 14. The views point into the snapshot.
struct Head {
    Header header;
    std::string_view periods_and_limits;  // both records
    std::string_view fields;              // only the message, like the next one
    std::string_view catalog;
    std::size_t bytes = 0;
};

// A value, one of its earlier versions, or a deletion.
struct Record {
    Bytes bytes;  // null: a deletion
    Index index = 0;
    std::int64_t deadline_ns = 0;
    bool has_notes = false;  // from version 5, like everything below
    bool is_older = false;   // a later version of the same name follows
    Bytes lease;
    ValueNotes notes;
    Marks marks;
    std::string fields;  // see fields_of_version()
};

// What version 7 adds to an outcome or an event.
struct Extras {
    std::uint64_t owner = 0;  // of an outcome
    Bytes lease = {};
    Bytes prev_lease = {};  // of an event

    bool empty() const { return owner == 0 && !lease && !prev_lease; }
};

// The next structs have the layout of a record's fixed bytes after its tag; see decode().

struct LimitsRecord {
    Limits limits;
    std::uint64_t versions_grace_bytes = 0;
};

struct [[gnu::packed]] NotesHead {
    enum Flag : std::uint8_t { deletion = 1, expired = 2, older = 4, truncated = 8 };
    static constexpr unsigned marks_shift = 8 - Marks::bit_count;
    bool has(Flag flag) const { return (flags & flag) != 0; }

    std::uint8_t flags = 0;
    std::int64_t time_ns = 0;
    std::uint8_t by_bytes = 0;
    std::uint16_t lease_bytes = 0;
};

struct [[gnu::packed]] ValueHead {
    std::uint16_t name_bytes = 0;
    std::uint32_t bytes = 0;
    Index index = 0;
    std::int64_t deadline_ns = 0;
};

struct [[gnu::packed]] ExtrasHead {
    std::uint64_t owner = 0;
    std::uint16_t lease_bytes = 0;
    std::uint16_t prev_lease_bytes = 0;
};

struct [[gnu::packed]] OutcomeHead {
    std::uint8_t key_bytes = 0;
    std::uint32_t bytes = 0;
    Index entry_index = 0;
    std::int64_t deadline_ns = 0;
    std::uint64_t fingerprint = 0;
    std::uint8_t status = 0;
    std::uint8_t kind = 0;
    std::uint8_t created = 0;
    Index index = 0;
    Index value_index = 0;  // 0: there is no value
    std::int64_t value_deadline_ns = 0;
};

struct [[gnu::packed]] EventValue {
    std::uint32_t bytes = 0;
    Index index = 0;
    std::int64_t deadline_ns = 0;
};

struct [[gnu::packed]] EventHead {
    static constexpr std::uint8_t expired_flag = 4;
    Event::Kind kind() const { return static_cast<Event::Kind>(flagged_kind & ~expired_flag); }
    bool is_expired() const { return (flagged_kind & expired_flag) != 0; }

    std::uint8_t flagged_kind = 0;
    Index at_index = 0;
    std::uint32_t at_position = 0;
    std::int64_t overdue_ns = 0;  // of the last event of an entry: History::overdue_time_ns()
    std::uint16_t name_bytes = 0;
    EventValue value;
    EventValue prev_value;
};

struct Overdue {
    Index index = 0;
    std::int64_t time_ns = 0;
};

struct Footer {
    std::uint64_t values = 0;
    std::uint64_t outcomes = 0;
    std::uint64_t digest = 0;
};

// Reads a number or one of these structs from a record, by default right after its tag. The record
// must be long enough. Its content isn't checked.
template <class Fixed>
Fixed decode(std::string_view record, std::size_t offset = 1) {
    static_assert(std::has_unique_object_representations_v<Fixed>);
    FSM_INVARIANT(record.size() >= offset + sizeof(Fixed));
    std::array<char, sizeof(Fixed)> bytes;
    record.copy(bytes.data(), bytes.size(), offset);
    return std::bit_cast<Fixed>(bytes);
}

Header header_of(const StateMachine& machine);
void append_header(const Header& header, std::string& out);
// The periods, the limits and the fields of the state, as far as its version has them. Each goes
// into the digest as one string.
std::vector<std::string> head_records(const StateMachine& machine,
                                      std::uint64_t versions_grace_bytes);
// The whole 'f' record; empty if there is none. `prev_value` may be null.
std::string fields_record(const server::v1::SnapshotFields& fields);
std::string fields_of(const StateMachine& machine);
std::string fields_of_version(Index first_index, std::uint64_t overwrites, Move move);
std::string fields_of_event(const Value& value, const Value* prev_value);
// Nothing if they are empty.
void append_extras(const Extras& extras, std::string& out);
// The records of a name, in reverse: the first is the last to write.
void take_apart(const Stored& stored, Version version, std::vector<Record>& records);
void take_apart(const DeletedValue& deleted, std::vector<Record>& records);
// All of the record but the value's bytes.
void append_record(std::string_view name, const Record& record, std::string& out);
// With its extras.
void append_outcome_head(Index entry_index, const KeptOutcome& outcome, std::string& out);
void append_tokens_head(std::size_t bytes, std::string& out);
void append_catalog_head(std::size_t bytes, std::string& out);
// All of the record but the bytes of its values.
void append_event(const Event& event, std::int64_t overdue_ns, std::string& out);
void append_overdue(const Overdue& overdue, std::string& out);
void append_oldest(const Cursor& place, std::string& out);
void append_footer(const Footer& footer, std::string& out);

// False when it isn't a snapshot. Of a later version only `version` is meaningful.
bool decode_header(std::string_view bytes, Header& header);
// Takes any bytes. Returns nullopt unless they begin with a whole Head.
std::optional<Head> split_head(std::string_view bytes);

// The value that an outcome comes with; null when there is none.
const Value* value_of(const Output& output);

void add_header(const Header& header, Digest& digest);
// All but the value's bytes, whose size is added.
void add_record(std::string_view name, const Record& record, Digest& digest);
void add_outcome_head(Index entry_index, const KeptOutcome& outcome, Digest& digest);

}  // namespace cairn::fsm::snapshot
