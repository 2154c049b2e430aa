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
#include <vector>

#include "server/connections/http/http_response.h"
#include "server/connections/http_connection.h"
#include "server/etcd/methods/methods.h"
#include "server/etcd/transport/json_format.h"
#include "server/etcd/transport/transport.h"

namespace cairn::server::etcd {

class JsonSession : public HttpConnection, public std::enable_shared_from_this<JsonSession> {
 public:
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
        bool needs_leader = false;
        bool wants_body = true;
        bool understands_chunks = true;
        bool has_sent_head = false;
        bool is_upgraded = false;  // the socket belongs to a WebSocket
        std::int64_t received_ns = 0;
        TimePoint deadline = TimePoint::max();
        GrpcCode code = GrpcCode::ok;
        HttpResponse response;
    };

    static Task run(std::shared_ptr<JsonSession> self);
    static Task watch_client(std::shared_ptr<JsonSession> self, std::uint64_t stream_number);

    // Prepares the exchange and the context for a request whose head has come.
    void begin();
    // These set the response. Only a stream sends it.
    Task respond();
    Task upgrade();
    Task call_method(std::string_view request);
    Awaitable<Reply> call_waiting_method(Call& call, std::string_view request);
    Task serve_stream(std::shared_ptr<Stream> inner, std::vector<std::string> requests);
    void fail(const Status& status);

    // Reads the body and converts it.
    Awaitable<JsonRequests> read_requests();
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
    std::uint64_t stream_number_ = 0;  // changes when a stream begins or ends
};

}  // namespace cairn::server::etcd
