// One API request on its way to the node and back.
//
// A session owns an Exchange on its gateway thread and reuses it for the next request, so that
// strings keep their memory. It outlives the views of its HttpRequest and therefore holds copies.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "fsm/command.h"
#include "fsm/history.h"
#include "server/api/access.h"
#include "server/api/json_body.h"
#include "server/api/parameters.h"
#include "server/dashboard/dashboard_files.h"
#include "server/http/allowed_origins.h"
#include "server/http/http_types.h"
#include "server/http/precondition.h"
#include "server/http/problem.h"
#include "server/http/stream_transport.h"
#include "server/node/backend.h"

namespace cairn::server {

struct ApiOptions {
    std::size_t max_value_bytes = std::size_t{1} << 20;
    int default_timeout_ms = 5000;
    bool lease_reads = false;  // otherwise consistency=lease is linearizable
    // Host names of this node, in addition to localhost and IP addresses.
    std::vector<std::string> allowed_hosts;
    AllowedOrigins origins;  // in addition to the node's own
    std::span<const DashboardFile> dashboard = dashboard_files();
};

enum class Decision : std::uint8_t {
    respond,  // send exchange.response
    operate,  // submit the operation, then render()
    stream,   // open exchange.stream
};

enum class StreamKind : std::uint8_t { watch, events };

struct StreamRequest {
    StreamKind kind = StreamKind::watch;
    std::string name;
    bool prefix = false;
    std::optional<fsm::Cursor> cursor;  // resume after this position; none: start now
    StreamEncoding encoding = StreamEncoding::json;
    StreamTransport transport = StreamTransport::websocket;
    bool is_continued = false;  // the reader already got "subscribed"
    StreamParameters parameters;
};

struct NewToken {
    std::string text;  // the secret
    fsm::Token token;
};

struct Exchange;

// Checks a request and prepares its operation, its stream or its response. The general checks have
// passed, and the inputs that its route supports are in the exchange.
using Decide = Decision(const HttpRequest& request, const ApiOptions& options, Operation& operation,
                        Exchange& exchange);
// Makes exchange.response from an operation that the node carried out (Failure::none).
using Render = void(const Operation& operation, Exchange& exchange);

struct Exchange {
    // Who sent the request. Set by the session and valid until the response is made; reset() keeps
    // it.
    const Caller* caller = &Caller::unready();
    bool is_secure = false;  // the connection has TLS

    HttpResponse response;
    StreamRequest stream;
    Cors cors;

    // For metrics and logs: numbers for route_name() and method_names.
    std::uint8_t route = 0;
    std::uint8_t method = 0;
    bool is_multiplexed = false;  // open GET /v1/stream, not `stream`

    Render* render = nullptr;       // set if the decision is `operate`
    std::string name;               // what the path has for {name}, {id} or {file}
    bool is_public = false;         // needs no token
    bool is_write = false;          // errors then say whether it was applied
    bool is_read = false;           // the response says with which consistency
    bool is_binary = false;         // POST in binary protobuf
    bool is_conditional = false;    // with If-Match, a missing value is 412
    bool has_prev_index_0 = false;  // people mistake it for "create"
    std::string idempotency_key;    // empty: none
    IfMatch if_match;
    IfNoneMatch if_none_match;
    bool takes_gzip = false;  // read only where the response may be compressed
    // For the dashboard.
    const DashboardFile* file = nullptr;
    std::string file_tags;  // If-None-Match
    Parameters parameters;
    PutBody put_body;
    std::vector<NewToken> new_tokens;  // created by this request
    // The rights that a transaction needs.
    std::vector<std::pair<fsm::Access, std::string>> uses;

    void reset();
};

// Makes exchange.response an error and returns Decision::respond. Errors of writes say not_applied
// unless `extras` says otherwise.
[[gnu::cold]] Decision respond_problem(Exchange& exchange, Code code, std::string_view detail,
                                       ProblemExtras extras = {});

inline Decision respond_invalid(Exchange& exchange, std::string_view detail) {
    return respond_problem(exchange, Code::invalid, detail);
}

inline constexpr std::string_view protobuf_type = "application/x-protobuf";

// True if the body isn't declared as JSON and the response says so.
bool refuse_content_type(const HttpRequest& request, Exchange& exchange);

// Prepares `operation` with the exchange's name and parameters; returns Decision::operate.
Decision begin_operation(const Exchange& exchange, const ApiOptions& options, Operation::Kind kind,
                         Operation& operation);

// The size of the names and values in an operation's answer.
std::size_t result_bytes(const Operation& operation);

// Sets exchange.idempotency_key; true if the key is invalid and the response says so.
bool refuse_idempotency_key(std::string_view key, Exchange& exchange);

// Identifies what a write does, so that a key can't be used for two different ones. Kept in the
// replicated state: it must be the same in all versions.
std::uint64_t request_fingerprint(std::string_view command, bool is_conditional);

// Begins a write. `encode(idempotency)` appends the command to operation.command.
template <class Encode>
Decision begin_write(const Exchange& exchange, const ApiOptions& options, Operation& operation,
                     const Encode& encode) {
    begin_operation(exchange, options, Operation::Kind::write, operation);
    encode(fsm::Idempotency{});
    if (!exchange.idempotency_key.empty()) {
        const auto fingerprint = request_fingerprint(operation.command, exchange.is_conditional);
        operation.command.clear();
        encode(fsm::Idempotency{exchange.idempotency_key, fingerprint});
    }
    return Decision::operate;
}

}  // namespace cairn::server
