// Which transport a stream uses, and where EventSource resumes it. The messages are the same on
// all transports.
//
// For any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "fsm/history/history.h"
#include "server/connections/http/http_response.h"
#include "server/connections/http/http_types.h"
#include "server/gateway/formats/stream_message.h"

namespace cairn::server {

// WebSocket for an upgrade. Otherwise server-sent events if Accept names them and doesn't prefer
// JSON, otherwise lines.
StreamTransport transport_of(const HttpRequest& request);

struct Subprotocol {
    std::string_view name;  // empty: the client offered none that Cairn supports
    StreamEncoding encoding = StreamEncoding::json;
};

// The first that the client of a WebSocket offers and Cairn supports.
Subprotocol choose_subprotocol(const HttpRequest& request);

// Sets `cursor` to Last-Event-ID if there is one. It overrides the query's cursor, because
// EventSource reconnects with its first URL. Returns an error message, or none.
std::optional<std::string> take_last_event_id(const HttpRequest& request,
                                              std::optional<fsm::Cursor>& cursor);

// Adds the headers of a stream that is the response's body.
void add_stream_headers(StreamTransport transport, HttpResponse& response);

// An EventSource gives up for good at any status but 200, and reconnects when a stream ends. So
// this turns a refusal that will pass into a whole stream that only says when to retry.
void make_retry_later(HttpResponse& refusal, bool is_chunked);

// The line that tells an EventSource when to reconnect. The time is random, so that clients don't
// come back all at once.
std::string retry_line(int retry_ms_max);

}  // namespace cairn::server
