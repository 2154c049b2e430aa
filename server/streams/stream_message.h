// The messages of streams, as JSON (see "Messages" in server/http.md) or as serialized
// cairn.server.v1.ServerMessage without an id (proto/cairn/server/v1/stream.proto).
//
// Pure functions, for any thread. A message never changes, so all clients share it. It includes the
// header that makes it a WebSocket frame. It carries the cursor to resume from after it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "fsm/history.h"
#include "fsm/state_machine.h"
#include "server/api/exchange.h"
#include "server/streams/websocket_frame.h"

namespace cairn::server {

// Of the frames that carry such messages.
constexpr Opcode opcode_of(StreamEncoding encoding) {
    return encoding == StreamEncoding::json ? Opcode::text : Opcode::binary;
}

class StreamMessage {
 public:
    // `append(std::string& out)` appends the payload.
    template <typename Append>
    static std::shared_ptr<const StreamMessage> make(StreamEncoding encoding, Append append) {
        std::string bytes(frame_header_bytes_max, '\0');
        append(bytes);
        return std::make_shared<const StreamMessage>(opcode_of(encoding), std::move(bytes));
    }

    // `bytes`: room for the header, then the payload.
    StreamMessage(Opcode opcode, std::string bytes);

    std::string_view payload() const {
        return std::string_view(bytes_).substr(frame_header_bytes_max);
    }
    std::size_t size() const { return bytes_.size() - frame_header_bytes_max; }  // of the payload
    // Header and payload.
    std::string_view frame() const { return std::string_view(bytes_).substr(frame_begin_); }

 private:
    std::string bytes_;
    std::size_t frame_begin_;
};

using SharedMessage = std::shared_ptr<const StreamMessage>;

// What an event means to a stream of this kind.
SharedMessage event_message(const fsm::Event& event, StreamKind kind, std::int64_t utc_offset_ns,
                            const fsm::Cursor& cursor, StreamEncoding encoding);

// A current value. An item without bytes isn't set.
SharedMessage present_message(const fsm::ListItem& item, std::int64_t utc_offset_ns,
                              const fsm::Cursor& cursor, StreamEncoding encoding);

SharedMessage subscribed_message(const fsm::Cursor& cursor, StreamEncoding encoding);
// After the current values of a prefix.
SharedMessage synced_message(const fsm::Cursor& cursor, StreamEncoding encoding);
// These two name the cluster, unless its id is 0.
SharedMessage progress_message(const fsm::Cursor& cursor, StreamEncoding encoding,
                               std::uint64_t cluster = 0);
SharedMessage gap_message(const fsm::Cursor& cursor, StreamEncoding encoding,
                          std::uint64_t cluster = 0);

}  // namespace cairn::server
