// Which transport a stream uses, and where EventSource resumes it. The messages are the same on
// all transports.
//
// For any thread.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "fsm/history.h"
#include "server/http/http_types.h"

namespace cairn::server {

enum class StreamTransport : std::uint8_t {
    websocket,
    event_stream,  // server-sent events (WHATWG HTML §9.2)
    lines,         // one JSON object a line
};

enum class StreamEncoding : std::uint8_t { json, protobuf };

// For metrics.
inline constexpr auto stream_transport_names =
    std::to_array<std::string_view>({"websocket", "sse", "ndjson"});

// WebSocket for an upgrade. Otherwise server-sent events if Accept names them and doesn't prefer
// JSON, otherwise lines.
StreamTransport transport_of(const HttpRequest& request);

// Sets `cursor` to Last-Event-ID if there is one. It overrides the query's cursor, because
// EventSource reconnects with its first URL. Returns an error message, or none.
std::optional<std::string> take_last_event_id(const HttpRequest& request,
                                              std::optional<fsm::Cursor>& cursor);

// Appends the head of a stream whose body follows; `response` has the headers of any response.
void append_stream_head(HttpResponse response, StreamTransport transport, bool is_chunked,
                        std::string& out);

// An EventSource gives up for good at any status but 200, and reconnects when a stream ends. So
// instead of a refusal that will pass, this appends a whole stream that only says when to retry.
// The connection must end after it.
void append_retry_later(HttpResponse refusal, bool is_chunked, std::string& out);

// The line that tells an EventSource when to reconnect. The time is random, so that clients don't
// come back all at once.
std::string retry_line(int retry_ms_max);

}  // namespace cairn::server
