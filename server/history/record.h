// One record of the history: an event, or the side effects of an entry (fsm/history/redo.h). Files,
// the messages between nodes and continuous backups all have the same bytes. Plain functions, for
// any thread.
//
//   crc:4 size:4 flags:1 time_ns:8 index position ended_index by name comment? omitted_bytes? body
//
// Sizes after a colon are little-endian numbers of so many bytes. `size` counts what follows it,
// and the CRC32C covers `size` too. The other numbers are varints, and texts have their size in
// front. The body of an event is its overdue_index, its value, and for an update the previous one:
//
//   marks? (moved_from moved_to)? overdue_index {deadline_ns first_index overwrites lease bytes}[]
//
// Flags say whether there is a comment, since cluster version 25, and whether there are marks and a
// move. Another flag is set in all events since version 26. `marks` has those of both values.
// An update that only adds a TTL ends with the index that the value keeps.
//
// Since version 26, the highest bit of `size` says that the bytes of the ended value are omitted,
// and that their number is present. The value's *source* has them: the last record that wrote this
// name in the entry `ended_index`. Only the files of an archive have such records.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "cairn/server/v1/history.pb.h"
#include "fsm/history/history.h"

namespace cairn::history {

// A record whose values aren't decoded yet. Its views point into the bytes that it was read from.
struct Record {
    // The first three are those of fsm::Event.
    enum class Kind : std::uint8_t { created, updated, deleted, side_effects };
    static_assert(static_cast<int>(Kind::deleted) == static_cast<int>(fsm::Event::Kind::deleted));

    Kind kind = Kind::created;
    bool expired = false;
    bool last_of_index = false;
    std::int64_t time_ns = 0;  // UTC
    // The place after it. Side effects come before the events of their entry, at position 0.
    fsm::Cursor end;
    fsm::Index ended_index = 0;  // of the value that it replaced or deleted; 0: none
    std::string_view by;
    std::string_view name;
    std::string_view comment = {};
    bool records_moves = false;  // as in fsm::Event
    bool has_marks = false;
    bool has_move = false;
    std::uint32_t omitted_bytes = 0;  // the size of the ended value; 0: the record has that value
    // These members are set only in records that were read.
    std::string_view body = {};   // for side effects, a serialized SideEffects
    std::string_view bytes = {};  // all of it

    bool is_event() const { return kind != Kind::side_effects; }
    bool omits_ended_bytes() const { return omitted_bytes != 0; }
    // Returns by how much the record changes the number of values.
    int created() const { return kind == Kind::created ? 1 : kind == Kind::deleted ? -1 : 0; }
};

inline constexpr std::size_t record_prefix_bytes = 8;

// These return views of the event, and none.
Record record_of(const fsm::Event& event);
Record record_of_side_effects(fsm::Index index, std::int64_t utc_ns);
void append_record(const fsm::Event& event, std::string& out);
// `head` is from record_of(event), but may omit the ended bytes.
void append_record(const Record& head, const fsm::Event& event, std::string& out);
void append_record(const Record& head, std::string_view body, std::string& out);

// The size of the record that begins with these record_prefix_bytes.
std::uint64_t record_bytes(std::string_view prefix);
// Takes the first record off `bytes`, which may be anything. None if it is incomplete or damaged.
std::optional<Record> take_record(std::string_view& bytes);
// The record must have been read, and be an event. Returns nullopt if its body is malformed, or if
// it omits the ended bytes and `ended_bytes` is null.
std::optional<fsm::Event> event_of(const Record& record, fsm::Bytes ended_bytes = nullptr);

fsm::TimedCursor decode_place(const server::v1::HistoryPlace& message);
void encode_place(const fsm::TimedCursor& place, server::v1::HistoryPlace& message);

}  // namespace cairn::history
