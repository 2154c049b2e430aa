// One HTTP/1.1 connection to the port of the etcd API: the JSON gateway, /version and /health. A
// connection that begins with the preface of HTTP/2 becomes a GrpcSession. One that asks for an
// upgrade becomes a WebSocket.
//
// Used on the gateway thread and owned by its coroutines. A stream gets all its requests in one
// body. After it has ended, the connection can have more requests.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/connections/http/http_response.h"
#include "server/connections/http_connection.h"
#include "server/etcd/methods/methods.h"
#include "server/etcd/transport/serve_call.h"

namespace cairn::server::etcd {

class JsonSession final : public HttpConnection,
                          private CallTransport,
                          public std::enable_shared_from_this<JsonSession> {
 public:
    // For FrontEnd. Some gRPC clients also offer HTTP/1.1, so h2 comes first. Clients such as curl
    // get JSON over it.
    static constexpr std::string_view protocols = "\x02h2\x08http/1.1";

    static void start(std::shared_ptr<GatewayState> gateway, ClientSocket socket);

    JsonSession(std::shared_ptr<GatewayState> gateway, ClientSocket socket);

    void close() override;
    void drain() override;
    void review_access() override;

 private:
    // What is known of the request in progress, also after the reader has let go of it.
    struct Exchange {
        std::string target;
        const Method* method = nullptr;
        bool wants_body = true;
        bool understands_chunks = true;
        bool has_sent_head = false;
        bool is_upgraded = false;  // the socket belongs to a WebSocket
        std::int64_t received_ns = 0;
        bool has_body = false;  // all of it has come
        Status body_failure = {};
        GrpcCode code = GrpcCode::ok;
        HttpResponse response;
    };

    static Task run(std::shared_ptr<JsonSession> self);
    static Task watch_client(std::shared_ptr<JsonSession> self, std::uint64_t watch_number);

    // Prepares the exchange and the context for a request whose head has come.
    void begin();
    // Sets the response. Only a stream sends it.
    Task answer();

    Input examine_body() override;
    Task receive_body() override;
    std::string_view body() const override { return reader_.head().request.body; }
    void release_body() override;
    Status early_end() const override { return exchange_.body_failure; }
    bool count_response(std::size_t bytes) override { return charge_response(bytes); }
    void respond(std::string message) override { exchange_.response.body = std::move(message); }
    void respond_with_json(GrpcCode code) override { exchange_.code = code; }
    void fail(Status status) override;
    Task serve_stream(std::shared_ptr<Stream> stream, std::vector<std::string> requests) override;
    bool upgrade() override;

    // Between these two, a client that disconnects closes the connection. Both can be repeated.
    void start_watching();
    void stop_watching();
    // Appends a few messages as chunks. Returns the status if the stream is over.
    std::optional<Status> gather(Stream& stream, std::string& chunks);
    void append_chunk(std::string_view json, std::string& chunks) const;
    Task send_chunks(std::string_view chunks);
    Task send_response();
    void log(std::size_t bytes);
    // Closes the connection if it fails.
    Task send(std::string_view head, std::string_view body);

    Exchange exchange_;
    Waiting waiting_;
    Event stream_ready_;
    std::uint64_t watch_number_ = 0;  // odd while the client is watched
};

}  // namespace cairn::server::etcd
