// The routes that open streams. The session hands the connection over once they have responded.
#include <utility>

#include "server/gateway/formats/stream_message.h"
#include "server/gateway/routes/route.h"
#include "server/gateway/streams/stream_transport.h"

namespace cairn::server {
namespace {

constexpr std::string_view websocket_version = "13";  // the only one, RFC 6455

HttpResponse upgrade_required(std::string_view detail) {
    HttpResponse response = Problem{Reason::websocket_required, std::string(detail)};
    response.add_header("Upgrade", "websocket");
    response.add_header("Sec-WebSocket-Version", websocket_version);
    return response;
}

// 101, or why not.
HttpResponse upgrade(const HttpRequest& http) {
    if (!http.upgrade_websocket) {
        return upgrade_required("This path requires a WebSocket connection.");
    }
    if (http.header("Sec-WebSocket-Version") != websocket_version) {
        return upgrade_required("Sec-WebSocket-Version must be 13.");
    }
    HttpResponse response;
    response.status = 101;
    return response;
}

template <StreamKind kind>
Awaitable<HttpResponse> open_stream(ApiRequest& request) {
    StreamRequest stream{
        .kind = kind,
        .name = request.name,
        .prefix = request.parameters.is_prefix || (request.route->inputs & Input::prefix_text) != 0,
        .cursor = request.parameters.cursor,
        .format = &stream_format(StreamEncoding::json),
        .transport = transport_of(request.http),
        .parameters = request.parameters.stream};
    HttpResponse response;
    if (stream.transport == StreamTransport::websocket) {
        response = upgrade(request.http);
        stream.format = &stream_format(choose_subprotocol(request.http).encoding);
    } else if (const auto error = take_last_event_id(request.http, stream.cursor)) {
        response = invalid(*error);
    }
    if (response.problem) {
        co_return response;
    }
    auto subscribed = co_await request.service.subscribe(request.context, std::move(stream));
    if (!subscribed) {
        co_return subscribed.error();
    }
    // The status has to say whether it could be opened.
    Subscription& subscription = **subscribed;
    Event changed(request.service.executor());
    subscription.on_ready = [&changed] { changed.notify(); };
    while (subscription.state() == Subscription::State::opening) {
        co_await changed.wait();
    }
    subscription.on_ready = nullptr;
    if (subscription.state() == Subscription::State::failed) {
        co_return subscription.problem();
    }
    response.subscription = std::move(*subscribed);
    co_return response;
}

Awaitable<HttpResponse> open_socket(ApiRequest& request) {
    co_return upgrade(request.http);
}

}  // namespace

std::span<const Route> stream_routes() {
    constexpr std::uint64_t any = Input::cursor | Input::stream_parameters | Input::websocket;
    constexpr std::uint64_t stream = any | Input::name | Input::prefix_flag;
    static constexpr Route routes[] = {
        {"/v1/watch/{name}", "GET", stream, open_stream<StreamKind::watch>},
        {"/v1/watch", "GET", any | Input::prefix_text, open_stream<StreamKind::watch>},
        {"/v1/events/{name}", "GET", stream, open_stream<StreamKind::events>},
        {"/v1/events", "GET", any | Input::prefix_text, open_stream<StreamKind::events>},
        {"/v1/stream", "GET", Input::websocket, open_socket},
    };
    return routes;
}

}  // namespace cairn::server
