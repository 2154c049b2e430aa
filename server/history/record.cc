#include "server/history/record.h"

#include <algorithm>
#include <utility>

#include "fsm/access/tokens.h"
#include "fsm/text.h"
#include "raft/base/crc32c.h"
#include "raft/core/invariant.h"
#include "raft/core/little_endian.h"
#include "server/history/varint.h"

namespace cairn::history {
namespace {

constexpr std::size_t crc_bytes = 4;
constexpr std::size_t fixed_bytes = record_prefix_bytes + 9;
constexpr std::size_t numbers_bytes_max = fixed_bytes + 22 * varint_bytes_max;
constexpr unsigned kind_mask = 3;
static_assert(static_cast<unsigned>(Record::Kind::side_effects) <= kind_mask);
constexpr unsigned expired_flag = 4;
constexpr unsigned last_flag = 8;
constexpr unsigned comment_flag = 16;
constexpr unsigned records_moves_flag = 32;
constexpr unsigned marks_flag = 64;
constexpr unsigned move_flag = 128;
constexpr std::uint32_t omission_bit = std::uint32_t{1} << 31U;  // of the size

std::uint32_t size_field_of(std::string_view prefix) {
    return raft::get_little_endian<std::uint32_t>(prefix.data() + crc_bytes);
}

std::uint64_t marks_of(const fsm::Event& event) {
    const std::uint64_t prev_bits = event.prev_value ? event.prev_value->marks.bits() : 0;
    return prev_bits << fsm::Marks::bit_count | event.value.marks.bits();
}

// Returns false if they are invalid.
bool set_marks(std::uint64_t bits, fsm::Event& event) {
    const auto marks = fsm::Marks::decode(bits & ((1U << fsm::Marks::bit_count) - 1));
    const auto prev_marks = fsm::Marks::decode(bits >> fsm::Marks::bit_count);
    event.value.marks = marks.value_or(fsm::Marks());
    if (event.prev_value) {
        event.prev_value->marks = prev_marks.value_or(fsm::Marks());
    }
    return marks_of(event) == bits;
}

// Returns the size of the record.
std::size_t put_record(const Record& head, const auto& put_body, char* begin) {
    begin[record_prefix_bytes] = static_cast<char>(
        static_cast<unsigned>(head.kind) | (head.expired ? expired_flag : 0) |
        (head.last_of_index ? last_flag : 0) | (head.comment.empty() ? 0 : comment_flag) |
        (head.records_moves ? records_moves_flag : 0) | (head.has_marks ? marks_flag : 0) |
        (head.has_move ? move_flag : 0));
    raft::put_little_endian(begin + record_prefix_bytes + 1, head.time_ns);
    char* next = put_varint(head.end.index, begin + fixed_bytes);
    next = put_varint(head.ended_index, put_varint(head.end.position, next));
    next = put_text(head.name, put_text(head.by, next));
    next = head.comment.empty() ? next : put_text(head.comment, next);
    next = put_body(head.omits_ended_bytes() ? put_varint(head.omitted_bytes, next) : next);
    const auto bytes = static_cast<std::size_t>(next - begin);
    raft::put_little_endian(begin + crc_bytes,
                            static_cast<std::uint32_t>(bytes - record_prefix_bytes) |
                                (head.omits_ended_bytes() ? omission_bit : 0));
    raft::put_little_endian(begin, raft::crc32c({begin + crc_bytes, bytes - crc_bytes}));
    return bytes;
}

// `put_body` writes at most `body_bytes` besides numbers, and returns their end.
void append_with_body(const Record& head, std::size_t body_bytes, const auto& put_body,
                      std::string& out) {
    const std::size_t offset = out.size();
    const std::size_t bytes_max =
        numbers_bytes_max + head.by.size() + head.name.size() + head.comment.size() + body_bytes;
    out.resize_and_overwrite(offset + bytes_max, [&](char* data, std::size_t /*size*/) {
        const std::size_t bytes = put_record(head, put_body, data + offset);
        RAFT_ASSERT(bytes <= bytes_max);
        return offset + bytes;
    });
}

char* put_value(const fsm::Value& value, bool omits_bytes, char* out) {
    out = put_varint(static_cast<std::uint64_t>(value.deadline_ns), out);
    out = put_varint(value.overwrites, put_varint(value.first_index, out));
    out = put_text(value.lease.or_empty(), out);
    return put_text(omits_bytes ? std::string_view() : *value.bytes, out);
}

fsm::Value take_value(VarintReader& reader, fsm::Index index) {
    fsm::Value value{.index = index, .deadline_ns = static_cast<std::int64_t>(reader.number())};
    value.first_index = reader.number();
    value.overwrites = reader.number();
    value.lease = fsm::Bytes::or_null(reader.text());
    const std::string_view bytes = reader.text();
    value.bytes = fsm::Bytes(bytes);
    return value;
}

}  // namespace

Record record_of(const fsm::Event& event) {
    return {.kind = static_cast<Record::Kind>(event.kind),
            .expired = event.expired,
            .last_of_index = event.last_of_index,
            .time_ns = event.time_ns,
            .end = {event.at_index, event.at_position + 1},
            .ended_index = event.ended() == nullptr ? 0 : event.ended()->index,
            .by = event.attribution.author(),
            .name = event.name,
            .comment = event.attribution.comment(),
            .records_moves = event.records_moves,
            .has_marks = marks_of(event) != 0,
            .has_move = !event.attribution.move().empty()};
}

Record record_of_side_effects(fsm::Index index, std::int64_t utc_ns) {
    return {.kind = Record::Kind::side_effects, .time_ns = utc_ns, .end = {index, 0}};
}

void append_record(const fsm::Event& event, std::string& out) {
    append_record(record_of(event), event, out);
}

void append_record(const Record& head, const fsm::Event& event, std::string& out) {
    const std::size_t lease_bytes =
        event.value.lease.or_empty().size() +
        (event.prev_value ? event.prev_value->lease.or_empty().size() : 0);
    const bool omits = head.omits_ended_bytes();
    const auto put_body = [&](char* next) {
        next = head.has_marks ? put_varint(marks_of(event), next) : next;
        if (head.has_move) {
            const fsm::Move move = event.attribution.move();
            next = put_text(move.to, put_text(move.from, next));
        }
        next = put_varint(event.overdue_index, next);
        next = put_value(event.value, omits && !event.prev_value, next);
        next = event.prev_value ? put_value(*event.prev_value, omits, next) : next;
        return event.only_adds_ttl() ? put_varint(event.value.index, next) : next;
    };
    const std::size_t move_bytes = head.has_move ? event.attribution.detail_bytes() : 0;
    const std::size_t value_bytes = event.value_bytes() - head.omitted_bytes;
    append_with_body(head, value_bytes + lease_bytes + move_bytes, put_body, out);
}

void append_record(const Record& head, std::string_view body, std::string& out) {
    const auto put_body = [body](char* next) { return next + body.copy(next, body.size()); };
    append_with_body(head, body.size(), put_body, out);
}

std::uint64_t record_bytes(std::string_view prefix) {
    return record_prefix_bytes + (size_field_of(prefix) & ~omission_bit);
}

std::optional<Record> take_record(std::string_view& bytes) {
    if (bytes.size() < fixed_bytes || record_bytes(bytes) > bytes.size() ||
        record_bytes(bytes) < fixed_bytes) {
        return std::nullopt;
    }
    const std::string_view all = bytes.substr(0, record_bytes(bytes));
    const auto flags = static_cast<std::uint8_t>(all[record_prefix_bytes]);
    const bool omits = (size_field_of(all) & omission_bit) != 0;
    VarintReader reader(all.substr(fixed_bytes));
    const Record record{
        .kind = static_cast<Record::Kind>(flags & kind_mask),
        .expired = (flags & expired_flag) != 0,
        .last_of_index = (flags & last_flag) != 0,
        .time_ns = raft::get_little_endian<std::int64_t>(all.data() + record_prefix_bytes + 1),
        .end = {reader.number(), static_cast<std::uint32_t>(reader.number())},
        .ended_index = reader.number(),
        .by = reader.text(),
        .name = reader.text(),
        .comment = (flags & comment_flag) != 0 ? reader.text() : std::string_view(),
        .records_moves = (flags & records_moves_flag) != 0,
        .has_marks = (flags & marks_flag) != 0,
        .has_move = (flags & move_flag) != 0,
        .omitted_bytes = omits ? static_cast<std::uint32_t>(reader.number()) : 0,
        .body = reader.rest(),
        .bytes = all};
    if (raft::get_little_endian<std::uint32_t>(all.data()) != raft::crc32c(all.substr(crc_bytes)) ||
        !reader.is_complete() || (!record.is_event() && flags >= records_moves_flag) ||
        record.is_event() != (record.end.position > 0)) {
        return std::nullopt;
    }
    if (omits && (!record.omits_ended_bytes() || !record.is_event() ||
                  record.kind == Record::Kind::created || record.ended_index == 0 ||
                  record.ended_index >= record.end.index)) {
        return std::nullopt;
    }
    bytes.remove_prefix(all.size());
    return record;
}

std::optional<fsm::Event> event_of(const Record& record, fsm::Bytes ended_bytes) {
    if ((record.omits_ended_bytes() && !ended_bytes) ||
        record.by.size() > fsm::token_name_bytes_max || record.by.starts_with('\0') ||
        (!record.comment.empty() && !fsm::is_valid_comment(record.comment))) {
        return std::nullopt;
    }
    VarintReader reader(record.body);
    const std::uint64_t marks = record.has_marks ? reader.number() : 0;
    const fsm::Move move = record.has_move ? fsm::Move{reader.text(), reader.text()} : fsm::Move();
    if (std::max(move.from.size(), move.to.size()) > fsm::any_name_bytes_max) {
        return std::nullopt;
    }
    fsm::Event event{.kind = static_cast<fsm::Event::Kind>(record.kind),
                     .expired = record.expired,
                     .at_index = record.end.index,
                     .at_position = record.end.position - 1,
                     .last_of_index = record.last_of_index,
                     .records_moves = record.records_moves,
                     .name = std::string(record.name),
                     .time_ns = record.time_ns,
                     .attribution = fsm::Attribution(record.by, record.comment, move),
                     .overdue_index = reader.number()};
    const bool is_deletion = record.kind == Record::Kind::deleted;
    event.value = take_value(reader, is_deletion ? record.ended_index : record.end.index);
    if (record.kind == Record::Kind::updated) {
        event.prev_value = take_value(reader, record.ended_index);
        if (!reader.rest().empty()) {
            event.value.index = reader.number();
            if (!event.only_adds_ttl()) {
                return std::nullopt;
            }
        }
    }
    if (record.omits_ended_bytes()) {
        (event.prev_value ? *event.prev_value : event.value).bytes = std::move(ended_bytes);
    }
    return set_marks(marks, event) && reader.is_complete() && reader.rest().empty()
               ? std::optional(std::move(event))
               : std::nullopt;
}

fsm::TimedCursor decode_place(const server::v1::HistoryPlace& message) {
    return {{message.index(), message.position()}, message.time_ns()};
}

void encode_place(const fsm::TimedCursor& place, server::v1::HistoryPlace& message) {
    message.set_index(place.place.index);
    message.set_position(place.place.position);
    message.set_time_ns(place.time_ns);
}

}  // namespace cairn::history
