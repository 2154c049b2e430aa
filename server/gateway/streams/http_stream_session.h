// A watch or event stream as an HTTP response: server-sent events or lines of JSON.
//
// The body ends properly when the node shuts down or can't go on. What the client sends is ignored.
#pragma once

#include <chrono>
#include <memory>
#include <string_view>

#include "server/connections/http/http_response.h"
#include "server/connections/streams/stream_session.h"
#include "server/service/subscription.h"

namespace cairn::server {

class HttpStreamSession : public StreamSession {
 public:
    // `response` has the headers of any response to this request. Without chunks (HTTP/1.0) the
    // body ends with the connection. Its subscription is open.
    static void start(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                      HttpResponse response, bool is_chunked);

    HttpStreamSession(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                      std::chrono::milliseconds write_timeout, bool is_chunked,
                      std::unique_ptr<Subscription> subscription);

    void drain() override;

 private:
    static Task ignore_input(std::shared_ptr<HttpStreamSession> self);

    bool gather() override;
    void all_sent() override;
    void update_deadline() override;

    void begin_body(HttpResponse response);
    void add(std::string_view before, const SharedMessage& message, std::string_view after);

    const bool is_event_stream_;
    const bool is_chunked_;
    std::unique_ptr<Subscription> subscription_;
    bool is_draining_ = false;
    bool is_over_ = false;  // the end of the body is in output_ or sent
};

}  // namespace cairn::server
