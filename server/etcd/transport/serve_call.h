// The one path of a call of the etcd API, over HTTP/1.1 or HTTP/2, as gRPC or JSON: authentication,
// memory, conversion, the deadline, the method, and the audit line of a failure. A transport only
// moves the bytes.
//
// For the gateway thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/connections/connection.h"
#include "server/connections/http/http_response.h"
#include "server/connections/http/http_types.h"
#include "server/etcd/methods/methods.h"

namespace cairn::server::etcd {

class CallTransport {
 public:
    enum class Input : std::uint8_t {
        complete,
        incomplete,
        needs_token,  // the body is too large to be read for a caller who isn't admitted
    };

    // The body is what a method needs to begin: one serialized request, or all JSON. A gRPC stream
    // has an empty one.
    virtual Input examine_body() = 0;
    // Waits until an incomplete body has made progress, or the call has ended early.
    virtual Task receive_body() = 0;
    virtual std::string_view body() const = 0;
    // Stops counting the body's memory. A body of JSON is freed.
    virtual void release_body() = 0;
    // Not ok if the transport has refused the call or lost its client.
    virtual Status early_end() const = 0;
    // Counts the memory of a response. False if its account has too much, and had made no room.
    virtual bool count_response(std::size_t bytes) = 0;

    // Each call ends with one of the following functions, even after an early end.
    virtual void respond(std::string message) = 0;
    // Sends IncomingCall::json_response as it is.
    virtual void respond_with_json(GrpcCode code) = 0;
    virtual void fail(Status status) = 0;
    // Gives the stream its requests, sends its responses, and closes it. `requests` are those that
    // came in a body of JSON.
    virtual Task serve_stream(std::shared_ptr<Stream> stream,
                              std::vector<std::string> requests) = 0;
    // Returns false, and does nothing, unless the request asks for a WebSocket.
    virtual bool upgrade() { return false; }

 protected:
    ~CallTransport() = default;
};

// A call whose head has come, and whose caller is identified. The transport keeps all that this
// refers to until serve_call() has ended.
struct IncomingCall {
    CallTransport& transport;
    GatewayState& gateway;
    Call call;
    const Method* method = nullptr;  // null only for JSON
    TimePoint deadline = TimePoint::max();
    // Both are null for gRPC.
    const HttpRequest* json_request = nullptr;
    HttpResponse* json_response = nullptr;
};

// A method that has begun runs to its end, even if the client is gone.
Task serve_call(IncomingCall incoming);

}  // namespace cairn::server::etcd
