#include "raft/peers/codec.h"

#include <array>
#include <limits>
#include <string>
#include <utility>
#include <vector>

#include "cairn/raft/v1/wire.pb.h"
#include "raft/base/crc32c.h"
#include "raft/core/invariant.h"
#include "raft/core/little_endian.h"

namespace cairn::raft {

namespace {

constexpr std::uint8_t frame_version = 1;
// Control fields need less than 100 bytes but for an InstallSnapshot's configuration; the rest is
// room for fields of later versions.
constexpr std::size_t peer_message_bytes_max = 256U << 10;

constexpr std::size_t checksum_offset = 4;
constexpr std::size_t type_offset = 8;
constexpr std::size_t version_offset = 9;
constexpr std::size_t header_check_offset = 10;
constexpr std::size_t group_offset = 12;

std::uint16_t header_check(const char* header) {
    std::uint32_t sum = crc32c({header, checksum_offset});
    sum = crc32c({header + type_offset, header_check_offset - type_offset}, sum);
    sum = crc32c({header + group_offset, frame_header_bytes - group_offset}, sum);
    return static_cast<std::uint16_t>(sum);
}

// As in the frame; the payload follows.
struct EntryHeader {
    std::uint32_t payload_bytes = 0;
    std::uint32_t kind = 0;
    std::int64_t stamp_ns = 0;
    Index index = 0;
    Term term = 0;
};
static_assert(sizeof(EntryHeader) == entry_header_bytes);

// The part of the checksum that covers the header.
std::uint32_t header_sum(const char* header) {
    const std::uint32_t sum = crc32c({header, checksum_offset});
    return crc32c({header + type_offset, frame_header_bytes - type_offset}, sum);
}

// Collects the body of one frame, and then puts the header in front.
class FrameWriter {
 public:
    std::uint64_t bytes() const { return bytes_; }  // with the header
    bool fits(std::uint64_t frame_bytes_max) const {
        return bytes_ <= frame_bytes_max &&
               bytes_ - frame_header_bytes <= std::numeric_limits<std::uint32_t>::max();
    }

    void append(std::string_view bytes) {
        pieces_.back().copied += bytes;
        bytes_ += bytes.size();
    }
    void append(const Payload& payload) {
        // Up to this size, a copy costs less than a reference and a separate buffer.
        constexpr std::size_t copied_bytes_max = 1024;
        if (payload.size() <= copied_bytes_max) {
            return append(payload.view());
        }
        pieces_.back().referenced = payload;
        pieces_.emplace_back();
        bytes_ += payload.size();
    }

    // Call it once, for a frame that fits.
    std::vector<Payload> finish(FrameType type, GroupId group) {
        char* const header = pieces_.front().copied.data();
        put_little_endian(header, static_cast<std::uint32_t>(bytes_ - frame_header_bytes));
        put_little_endian(header + type_offset, static_cast<std::uint8_t>(type));
        put_little_endian(header + version_offset, frame_version);
        put_little_endian(header + group_offset, group);
        put_little_endian(header + header_check_offset, header_check(header));
        std::uint32_t sum = header_sum(header);
        std::size_t skipped = frame_header_bytes;
        for (const Piece& piece : pieces_) {
            sum = crc32c(std::string_view(piece.copied).substr(std::exchange(skipped, 0)), sum);
            sum = crc32c(piece.referenced.view(), sum);
        }
        put_little_endian(header + checksum_offset, sum);
        std::vector<Payload> parts;
        for (Piece& piece : pieces_) {
            parts.push_back(Payload::taken_from(std::move(piece.copied)));
            parts.push_back(std::move(piece.referenced));
        }
        std::erase_if(parts, [](const Payload& part) { return part.size() == 0; });
        return parts;
    }

 private:
    struct Piece {
        std::string copied;
        Payload referenced;  // follows the copied bytes
    };

    std::vector<Piece> pieces_ = {{.copied = std::string(frame_header_bytes, '\0')}};
    std::uint64_t bytes_ = frame_header_bytes;
};

void to_wire(const ClockReading& reading, v1::ClockReading& fields) {
    fields.set_term(reading.term);
    fields.set_heard_ns(reading.heard_ns);
    fields.set_now_ns(reading.now_ns);
    fields.set_has_gap(reading.has_gap);
}

void to_wire(const RequestVote& message, v1::PeerMessage& wire) {
    v1::RequestVote& fields = *wire.mutable_request_vote();
    fields.set_last_log_index(message.last_log_index);
    fields.set_last_log_term(message.last_log_term);
    fields.set_pre_vote(message.pre_vote);
    fields.set_leadership_transfer(message.leadership_transfer);
    fields.set_voter_disk_id(message.voter_disk_id);
    to_wire(message.clock, *fields.mutable_clock());
}

void to_wire(const RequestVoteReply& message, v1::PeerMessage& wire) {
    v1::RequestVoteReply& fields = *wire.mutable_request_vote_reply();
    fields.set_pre_vote(message.pre_vote);
    fields.set_granted(message.granted);
    to_wire(message.clock, *fields.mutable_clock());
}

void to_wire(const AppendEntries& message, v1::PeerMessage& wire) {
    v1::AppendEntries& fields = *wire.mutable_append_entries();
    fields.set_prev_log_index(message.prev_log_index);
    fields.set_prev_log_term(message.prev_log_term);
    fields.set_leader_commit(message.leader_commit);
    fields.set_read_id(message.read_id);
    fields.set_leader_clock_ns(message.leader_clock_ns);
    fields.set_entry_count(message.entries.size());
    fields.set_prev_log_stamp_ns(message.prev_log_stamp_ns);
}

void to_wire(const AppendEntriesReply& message, v1::PeerMessage& wire) {
    v1::AppendEntriesReply& fields = *wire.mutable_append_entries_reply();
    fields.set_read_id(message.read_id);
    fields.set_rejected(message.rejected);
    fields.set_match_index(message.match_index);
    fields.set_rejected_prev_log_index(message.rejected_prev_log_index);
    fields.set_hint_index(message.hint_index);
    fields.set_hint_term(message.hint_term);
    fields.set_vote_promise_ns(message.vote_promise_ns);
    fields.set_disk_id(message.disk_id);
    fields.set_joined(message.joined);
}

void to_wire(const ReadIndexRequest& message, v1::PeerMessage& wire) {
    wire.mutable_read_index_request()->set_read_id(message.read_id);
}

void to_wire(const ReadIndexReply& message, v1::PeerMessage& wire) {
    v1::ReadIndexReply& fields = *wire.mutable_read_index_reply();
    fields.set_read_id(message.read_id);
    fields.set_refused(message.refused);
    fields.set_read_index(message.read_index);
}

void to_wire(const TimeoutNow&, v1::PeerMessage& wire) {
    wire.mutable_timeout_now();
}

void to_wire(const InstallSnapshot& message, v1::PeerMessage& wire) {
    v1::InstallSnapshot& fields = *wire.mutable_install_snapshot();
    fields.set_last_included_index(message.last_included.index);
    fields.set_last_included_term(message.last_included.term);
    fields.set_last_included_stamp_ns(message.last_included.stamp_ns);
    fields.set_configuration(encode_configuration(message.configuration));
    fields.set_content_bytes(message.content_bytes);
    fields.set_offset(message.offset);
    fields.set_leader_clock_ns(message.leader_clock_ns);
    fields.set_content_crc(message.content_crc);
}

void to_wire(const InstallSnapshotReply& message, v1::PeerMessage& wire) {
    v1::InstallSnapshotReply& fields = *wire.mutable_install_snapshot_reply();
    fields.set_last_included_index(message.last_included_index);
    fields.set_next_offset(message.next_offset);
}

ClockReading from_wire(const v1::ClockReading& fields) {
    return {fields.term(), fields.heard_ns(), fields.now_ns(), fields.has_gap()};
}

RequestVote from_wire(const v1::RequestVote& fields) {
    return {.header = {},
            .last_log_index = fields.last_log_index(),
            .last_log_term = fields.last_log_term(),
            .pre_vote = fields.pre_vote(),
            .leadership_transfer = fields.leadership_transfer(),
            .voter_disk_id = fields.voter_disk_id(),
            .clock = from_wire(fields.clock())};
}

RequestVoteReply from_wire(const v1::RequestVoteReply& fields) {
    return {.header = {},
            .pre_vote = fields.pre_vote(),
            .granted = fields.granted(),
            .clock = from_wire(fields.clock())};
}

AppendEntries from_wire(const v1::AppendEntries& fields) {
    return {.header = {},
            .prev_log_index = fields.prev_log_index(),
            .prev_log_term = fields.prev_log_term(),
            .leader_commit = fields.leader_commit(),
            .read_id = fields.read_id(),
            .leader_clock_ns = fields.leader_clock_ns(),
            .entries = {},
            .prev_log_stamp_ns = fields.prev_log_stamp_ns()};
}

AppendEntriesReply from_wire(const v1::AppendEntriesReply& fields) {
    return {.header = {},
            .read_id = fields.read_id(),
            .rejected = fields.rejected(),
            .match_index = fields.match_index(),
            .rejected_prev_log_index = fields.rejected_prev_log_index(),
            .hint_index = fields.hint_index(),
            .hint_term = fields.hint_term(),
            .vote_promise_ns = fields.vote_promise_ns(),
            .disk_id = fields.disk_id(),
            .joined = fields.joined()};
}

ReadIndexRequest from_wire(const v1::ReadIndexRequest& fields) {
    return {.header = {}, .read_id = fields.read_id()};
}

ReadIndexReply from_wire(const v1::ReadIndexReply& fields) {
    return {.header = {},
            .read_id = fields.read_id(),
            .refused = fields.refused(),
            .read_index = fields.read_index()};
}

// A configuration that can't be read stays empty, which no snapshot's is: the core ignores it.
InstallSnapshot from_wire(const v1::InstallSnapshot& fields) {
    InstallSnapshot message{.header = {},
                            .last_included = {.index = fields.last_included_index(),
                                              .term = fields.last_included_term(),
                                              .stamp_ns = fields.last_included_stamp_ns()},
                            .configuration = {},
                            .content_bytes = fields.content_bytes(),
                            .offset = fields.offset(),
                            .data = {},
                            .leader_clock_ns = fields.leader_clock_ns(),
                            .content_crc = fields.content_crc()};
    (void)decode_configuration(fields.configuration(), message.configuration);
    return message;
}

InstallSnapshotReply from_wire(const v1::InstallSnapshotReply& fields) {
    return {.header = {},
            .last_included_index = fields.last_included_index(),
            .next_offset = fields.next_offset()};
}

// False when the message is of no kind known here.
bool from_wire(const v1::PeerMessage& wire, Message& message) {
    switch (wire.message_case()) {
        case v1::PeerMessage::kRequestVote:
            message = from_wire(wire.request_vote());
            break;
        case v1::PeerMessage::kRequestVoteReply:
            message = from_wire(wire.request_vote_reply());
            break;
        case v1::PeerMessage::kAppendEntries:
            message = from_wire(wire.append_entries());
            break;
        case v1::PeerMessage::kAppendEntriesReply:
            message = from_wire(wire.append_entries_reply());
            break;
        case v1::PeerMessage::kReadIndexRequest:
            message = from_wire(wire.read_index_request());
            break;
        case v1::PeerMessage::kReadIndexReply:
            message = from_wire(wire.read_index_reply());
            break;
        case v1::PeerMessage::kTimeoutNow:
            message = TimeoutNow{};
            break;
        case v1::PeerMessage::kInstallSnapshot:
            message = from_wire(wire.install_snapshot());
            break;
        case v1::PeerMessage::kInstallSnapshotReply:
            message = from_wire(wire.install_snapshot_reply());
            break;
        case v1::PeerMessage::MESSAGE_NOT_SET:
            return false;
    }
    const Header header{wire.group(), wire.from(), wire.to(), wire.term(), wire.founding_id()};
    std::visit([&header](auto& m) { m.header = header; }, message);
    return true;
}

// `bytes` are `count` entries and nothing else.
bool decode_entries(std::string_view bytes, std::uint64_t count,
                    const std::shared_ptr<const char>& owner, AppendEntries& message) {
    if (count > bytes.size() / entry_header_bytes ||
        count > std::numeric_limits<Index>::max() - message.prev_log_index) {
        return false;
    }
    std::shared_ptr<const char> memory = owner;
    if (memory == nullptr && !bytes.empty()) {
        std::shared_ptr<char[]> copy = std::make_shared_for_overwrite<char[]>(bytes.size());
        std::memcpy(copy.get(), bytes.data(), bytes.size());
        bytes = {copy.get(), bytes.size()};
        memory = std::shared_ptr<const char>(std::move(copy), bytes.data());
    }
    message.entries.reserve(count);
    Term last_term = message.prev_log_term;
    for (Index index = message.prev_log_index + 1; count > 0; ++index, --count) {
        if (bytes.size() < entry_header_bytes) {
            return false;
        }
        const auto header = get_little_endian<EntryHeader>(bytes.data());
        bytes.remove_prefix(entry_header_bytes);
        if (header.payload_bytes > bytes.size() ||
            header.kind > static_cast<std::uint32_t>(EntryKind::configuration) ||
            header.index != index || header.term == 0 || header.term < last_term ||
            header.term > message.header.term) {
            return false;
        }
        Entry& entry = message.entries.emplace_back();
        entry.index = header.index;
        entry.term = header.term;
        entry.stamp_ns = header.stamp_ns;
        entry.kind = static_cast<EntryKind>(header.kind);
        if (header.payload_bytes > 0) {
            entry.payload = {std::shared_ptr<const char>(memory, bytes.data()),
                             header.payload_bytes};
        }
        bytes.remove_prefix(header.payload_bytes);
        last_term = header.term;
    }
    return bytes.empty();
}

}  // namespace

const char* to_string(FrameFault fault) {
    constexpr auto texts = std::to_array<const char*>(
        {"no error", "corrupt frame header", "unsupported frame version", "unknown frame type",
         "frame too large", "frame checksum mismatch", "malformed message",
         "message and frame belong to different Raft groups",
         "message with the sender id of another node", "message for another node",
         "malformed log entries"});
    return texts.at(static_cast<std::size_t>(fault));
}

FrameFault decode_frame_header(std::string_view bytes, std::uint64_t frame_bytes_max,
                               FrameHeader& header) {
    RAFT_ASSERT(bytes.size() >= frame_header_bytes);
    const char* data = bytes.data();
    if (get_little_endian<std::uint16_t>(data + header_check_offset) != header_check(data)) {
        return FrameFault::bad_header;
    }
    if (get_little_endian<std::uint8_t>(data + version_offset) != frame_version) {
        return FrameFault::unknown_version;
    }
    const auto type = get_little_endian<std::uint8_t>(data + type_offset);
    if (type != static_cast<std::uint8_t>(FrameType::raft) &&
        type != static_cast<std::uint8_t>(FrameType::application)) {
        return FrameFault::unknown_type;
    }
    header.body_bytes = get_little_endian<std::uint32_t>(data);
    header.checksum = get_little_endian<std::uint32_t>(data + checksum_offset);
    header.type = static_cast<FrameType>(type);
    header.group = get_little_endian<std::uint64_t>(data + group_offset);
    if (header.body_bytes + std::uint64_t{frame_header_bytes} > frame_bytes_max) {
        return FrameFault::too_large;
    }
    return FrameFault::none;
}

bool checksum_matches(std::string_view frame, const FrameHeader& header) {
    RAFT_ASSERT(frame.size() == frame_header_bytes + header.body_bytes);
    const std::uint32_t sum = header_sum(frame.data());
    return crc32c(frame.substr(frame_header_bytes), sum) == header.checksum;
}

FrameFault decode_message(const Frame& frame, NodeId from, NodeId to, Message& message) {
    std::string_view body = frame.body;
    if (body.size() < sizeof(std::uint32_t)) {
        return FrameFault::malformed_message;
    }
    const auto message_bytes = get_little_endian<std::uint32_t>(body.data());
    body.remove_prefix(sizeof(std::uint32_t));
    if (message_bytes > body.size() || message_bytes > peer_message_bytes_max) {
        return FrameFault::malformed_message;
    }
    v1::PeerMessage wire;
    if (!wire.ParseFromArray(body.data(), static_cast<int>(message_bytes)) ||
        !from_wire(wire, message)) {
        return FrameFault::malformed_message;
    }
    body.remove_prefix(message_bytes);
    const Header& header = header_of(message);
    if (header.group != frame.header.group) {
        return FrameFault::wrong_group;
    }
    if (header.from != from) {
        return FrameFault::wrong_sender;
    }
    if (header.to != to) {
        return FrameFault::wrong_receiver;
    }
    if (auto* append = std::get_if<AppendEntries>(&message)) {
        const bool good =
            decode_entries(body, wire.append_entries().entry_count(), frame.owner, *append);
        return good ? FrameFault::none : FrameFault::bad_entries;
    }
    if (auto* chunk = std::get_if<InstallSnapshot>(&message)) {
        chunk->data = frame.owner == nullptr ? Payload::copy_of(body)
                                             : Payload({frame.owner, body.data()}, body.size());
        return FrameFault::none;
    }
    return body.empty() ? FrameFault::none : FrameFault::malformed_message;
}

EncodeOutcome FrameEncoder::encode(const Message& message, Outbox& outbox) {
    v1::PeerMessage wire;
    const Header& header = header_of(message);
    wire.set_group(header.group);
    wire.set_from(header.from);
    wire.set_to(header.to);
    wire.set_term(header.term);
    wire.set_founding_id(header.founding_id);
    std::visit([&wire](const auto& m) { to_wire(m, wire); }, message);
    const std::string fields = wire.SerializeAsString();
    FrameWriter writer;
    writer.append(little_endian(static_cast<std::uint32_t>(fields.size())));
    writer.append(fields);
    if (const auto* append = std::get_if<AppendEntries>(&message)) {
        for (const Entry& entry : append->entries) {
            writer.append(little_endian(EntryHeader{
                static_cast<std::uint32_t>(entry.payload.size()),
                static_cast<std::uint32_t>(entry.kind), entry.stamp_ns, entry.index, entry.term}));
            writer.append(entry.payload);
        }
    } else if (const auto* chunk = std::get_if<InstallSnapshot>(&message)) {
        writer.append(chunk->data);
    }
    if (!writer.fits(frame_bytes_max_)) {
        return EncodeOutcome::too_large;
    }
    if (!outbox.fits(writer.bytes())) {
        return EncodeOutcome::full;
    }
    outbox.push(writer.finish(FrameType::raft, header.group), 0);
    return EncodeOutcome::queued;
}

EncodeOutcome FrameEncoder::encode_application(std::string_view bytes, Outbox& outbox) {
    FrameWriter writer;
    writer.append(bytes);
    if (!writer.fits(frame_bytes_max_)) {
        return EncodeOutcome::too_large;
    }
    if (!outbox.fits_application(writer.bytes())) {
        return EncodeOutcome::full;
    }
    outbox.push(writer.finish(FrameType::application, 0), writer.bytes());
    return EncodeOutcome::queued;
}

}  // namespace cairn::raft
