// The methods of the etcd v3 API, apart from their transports. gRPC and JSON find a method here and
// call it with serialized messages.
//
// For the gateway thread. Rights, the audit log and limits are the service's; see
// server/service/service.h.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "server/base/error_table.h"
#include "server/service/service.h"

namespace google::protobuf {
class Message;
}

namespace cairn::server::etcd {

// Clients enable features based on this version. Kubernetes asks for progress from 3.5.13 on, and
// etcd's Go client can refuse a version that is more than one behind its own.
inline constexpr std::string_view server_version = "3.7.1";
inline constexpr std::string_view cluster_version = "3.7.0";

struct Status {
    GrpcCode code = GrpcCode::ok;
    std::string message = {};  // clients recognize etcd's errors by their exact text
};

// etcd's error for a problem of the service.
Status status_for(const Problem& problem);
// Like status_for(), for a stream that is already open.
Status stream_status_for(const Problem& problem, const Caller& caller);

// The largest request that a method takes; a larger one gets etcd's error.
std::size_t request_bytes_max(const ServiceOptions& options);

// What a transport tells a method that can take long, such as Lock or a large Range.
struct Waiting {
    void notify() const {
        if (on_change) {
            on_change();
        }
    }

    std::chrono::steady_clock::time_point deadline = std::chrono::steady_clock::time_point::max();
    bool is_client_gone = false;
    // Set by the method. Called when the client is gone or the service drains, and at other times.
    std::function<void()> on_change = nullptr;
    // Set by a transport that doesn't notice a disconnect unless it is asked to. It has been
    // asked already for a method with MethodTraits::waits.
    std::function<void()> watch_client = nullptr;
};

// One call. The transport owns it and its context, and keeps them and the request until the method
// has returned, also if the client is gone. It has set the context's caller, address, timeout and
// room, and the method and route for the audit log.
struct Call {
    Service& service;
    Context& context;
    bool needs_leader = false;   // the metadata "hasleader: true"
    Waiting* waiting = nullptr;  // not null in Method::call
    bool is_json = false;        // the response will be converted, which takes more memory
};

class Stream;

struct Reply {
    Status status = {};
    std::string message = {};  // the serialized response, if the status is ok
    // Instead, for a large one: it has that one response in pieces, and takes no requests.
    std::shared_ptr<Stream> stream = nullptr;
};

// A call with many requests and responses. The transport takes the responses at the client's pace.
// Calls to the service keep it alive for a while after close().
class Stream {
 public:
    virtual ~Stream() = default;

    // False while it is busy with earlier ones; on_ready announces the change.
    virtual bool wants_request() const = 0;
    virtual void take_request(std::string_view request) = 0;
    // The client sends no more.
    virtual void end_requests() = 0;
    // Appends one serialized response, or a piece. False if there is none now; on_ready announces
    // more. A large response comes in pieces, each a valid message: the first has all but the keys
    // or events, and the others have only those.
    virtual bool next(std::string& out) = 0;
    // Of the response that next() has begun. If the stream ends before it, the call is broken off.
    virtual std::size_t rest_bytes() const { return 0; }
    // After next() was false: the status that the call ends with, if it is over.
    virtual std::optional<Status> end() const = 0;
    // The transport is done with it. on_ready isn't called any more.
    virtual void close() = 0;

    // May be called at any time on this thread, also from the functions above. It must not call
    // them, but have that done later.
    std::function<void()> on_ready;

 protected:
    void announce() const {
        if (on_ready) {
            on_ready();
        }
    }
};

struct MethodTraits {
    bool is_change = false;  // its failures get a line in the audit log
    // `call` can take any time. It counts as a stream, so that it can't keep out the calls that it
    // waits for.
    bool waits = false;
    bool is_open_to_all = false;  // a stream that needs no token
};

struct Method {
    std::string_view grpc_path;                // "/etcdserverpb.KV/Range"
    std::string_view json_path;                // "/kv/range", after "/v3"
    const google::protobuf::Message& request;  // empty ones, for their types
    const google::protobuf::Message& response;
    // One of these two is null. A stream copies what it needs of the call, but not its room.
    Awaitable<Reply> (*call)(Call& call, std::string_view request) = nullptr;
    std::shared_ptr<Stream> (*open)(const Call& call) = nullptr;
    MethodTraits traits = {};
};

// A method that has two JSON paths is listed twice.
std::span<const Method> methods();

// For any other gRPC or JSON path: Unimplemented, with Cairn's way to do that if there is one.
Status unimplemented(std::string_view path);

enum class HealthCheck : std::uint8_t {
    serializable_read,  // the node runs
    linearizable_read,  // it can serve the API
    non_learner,
};
// Returns why the node fails the check, if it does. It needs no token.
Awaitable<std::optional<std::string>> check_health(Call& call, HealthCheck kind);

}  // namespace cairn::server::etcd
