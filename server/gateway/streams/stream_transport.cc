#include "server/gateway/streams/stream_transport.h"

#include <algorithm>
#include <random>
#include <string_view>

#include <spdlog/fmt/fmt.h>

#include "server/base/random_number.h"

namespace cairn::server {

StreamTransport transport_of(const HttpRequest& request) {
    if (request.upgrade_websocket) {
        return StreamTransport::websocket;
    }
    int event_stream = 0;
    int lines = 0;
    for (const auto& [name, value] : request.headers) {
        if (!equal_ignoring_case(name, "Accept")) {
            continue;
        }
        for (const auto& [type, weight] : weighted_elements(value)) {
            if (equal_ignoring_case(type, "text/event-stream")) {
                event_stream = std::max(event_stream, weight);
            } else if (equal_ignoring_case(type, "application/x-ndjson") ||
                       equal_ignoring_case(type, "application/json")) {
                lines = std::max(lines, weight);
            }
        }
    }
    return event_stream > 0 && event_stream >= lines ? StreamTransport::event_stream
                                                     : StreamTransport::lines;
}

Subprotocol choose_subprotocol(const HttpRequest& request) {
    for (const std::string_view offered : request.elements("Sec-WebSocket-Protocol")) {
        for (const Subprotocol& ours : {Subprotocol{"cairn.v1.json", StreamEncoding::json},
                                        {"cairn.v1.proto", StreamEncoding::protobuf}}) {
            if (offered == ours.name) {
                return ours;
            }
        }
    }
    return {};
}

std::optional<std::string> take_last_event_id(const HttpRequest& request,
                                              std::optional<fsm::Cursor>& cursor) {
    const std::string_view text = request.header("Last-Event-ID");
    if (text.data() == nullptr) {
        return std::nullopt;
    }
    const std::optional<fsm::Cursor> parsed = fsm::Cursor::parse(text);
    if (!parsed) {
        return "Last-Event-ID must be the cursor of a stream message, not " + shown(text) + ".";
    }
    cursor = parsed;
    return std::nullopt;
}

void add_stream_headers(StreamTransport transport, HttpResponse& response) {
    response.content_type =
        transport == StreamTransport::event_stream ? "text/event-stream" : "application/x-ndjson";
    response.add_header("Cache-Control", "no-store");
    response.add_header("X-Content-Type-Options", "nosniff");
    response.add_header("X-Accel-Buffering", "no");  // of nginx
}

void make_retry_later(HttpResponse& refusal, bool is_chunked) {
    refusal.status = 200;
    refusal.problem.reset();
    refusal.body = retry_line(1000);
    if (is_chunked) {  // like every stream
        refusal.is_chunked = true;
        refusal.body = fmt::format("{:x}\r\n{}\r\n0\r\n\r\n", refusal.body.size(), refusal.body);
    }
    refusal.close = true;
    add_stream_headers(StreamTransport::event_stream, refusal);
}

std::string retry_line(int retry_ms_max) {
    static thread_local std::mt19937_64 random(random_number());
    std::uniform_int_distribution<int> retry_ms(500, retry_ms_max);
    return fmt::format("retry: {}\n\n", retry_ms(random));
}

}  // namespace cairn::server
