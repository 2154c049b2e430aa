// Encodes Raft's messages, and the program's own, as frames on a byte stream, and decodes them.
// Used on the Raft thread.
//
// A frame is a header of 20 bytes, little-endian, and a body:
//
//     u32 body bytes | u32 checksum | u8 type | u8 version | u16 header check | u64 group | body
//
// The checksum is the CRC32C of everything else in the frame. The header check is 16 bits of the
// CRC of the other header fields, so that a damaged length is noticed before memory is allocated
// for it. The body of an application frame is the program's bytes. That of a Raft frame is u32
// length and a PeerMessage (cairn/raft/v1/wire.proto), for AppendEntries followed by the entries,
// each
//
//     u32 payload bytes | u8 kind | 3 zero bytes | u64 stamp_ns | u64 index | u64 term | payload
//
// and for InstallSnapshot by the chunk.
//
// Large payloads are not copied, neither into an Outbox nor out of a received frame. Decoding
// checks that entries are consecutive with valid terms, and that the message is from and to the
// right node.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

#include "raft/core/messages.h"
#include "raft/peers/outbox.h"

namespace cairn::raft {

constexpr std::size_t frame_header_bytes = 20;
constexpr std::size_t entry_header_bytes = 32;

enum class FrameType : std::uint8_t { raft = 1, application = 2 };

// Why a frame is refused. Each of these ends the connection.
enum class FrameFault {
    none,
    bad_header,
    unknown_version,
    unknown_type,
    too_large,
    bad_checksum,
    malformed_message,
    wrong_group,
    wrong_sender,
    wrong_receiver,
    bad_entries,
};

const char* to_string(FrameFault fault);

struct FrameHeader {
    std::uint32_t body_bytes = 0;
    std::uint32_t checksum = 0;
    FrameType type = FrameType::raft;
    GroupId group = 0;
};

struct Frame {
    FrameHeader header;
    std::string_view body;
    // Keeps `body` alive. Null: `body` is valid until the next read, and must be copied to be kept.
    std::shared_ptr<const char> owner;
};

// `bytes` begins with a complete header.
FrameFault decode_frame_header(std::string_view bytes, std::uint64_t frame_bytes_max,
                               FrameHeader& header);
// `frame` is complete, and `header` is its header.
bool checksum_matches(std::string_view frame, const FrameHeader& header);
// Decodes the message of a Raft frame on a connection from node `from` to node `to`.
FrameFault decode_message(const Frame& frame, NodeId from, NodeId to, Message& message);

enum class EncodeOutcome {
    queued,
    full,       // no room in the outbox now
    too_large,  // larger than a frame may be
};

class FrameEncoder {
 public:
    explicit FrameEncoder(std::uint64_t frame_bytes_max) : frame_bytes_max_(frame_bytes_max) {}

    EncodeOutcome encode(const Message& message, Outbox& outbox);
    EncodeOutcome encode_application(std::string_view bytes, Outbox& outbox);

 private:
    std::uint64_t frame_bytes_max_;
};

}  // namespace cairn::raft
