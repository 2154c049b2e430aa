// Sends a typed request, with retries on other nodes. For the thread of its Endpoints; blocks.
//
// A request is a struct with
// - `Result`, whose read() takes the JSON of a success, and returns false if that is malformed;
// - `repeat`, which says whether it may be sent twice;
// - http(), its form on the wire;
// - optionally explain(), which corrects the verdict on a failure that only this request can have.
#pragma once

#include <chrono>
#include <string>
#include <type_traits>

#include "server/client/api/endpoints.h"
#include "server/client/api/exit_status.h"
#include "server/client/api/json.h"
#include "server/client/api/reason.h"

namespace cairn::client {

// The result of a request whose response isn't JSON, or doesn't matter.
struct NoResult {};

template <class Result>
struct Response {
    Asked asked;
    Result result = {};  // valid only after a success

    int status() const { return asked.verdict.exit_status; }
    explicit operator bool() const { return status() == exit_done; }
    Result* operator->() { return &result; }
    const Result* operator->() const { return &result; }
};

struct CallOptions {
    // The write can't succeed, or a second one changes nothing, so it is retried like a read.
    bool is_harmless = false;
    std::chrono::milliseconds wait{0};        // how long the request tells the node to wait
    bool (*is_last)(const Asked&) = nullptr;  // as for Endpoints::ask()
};

std::string new_idempotency_key();

// Turns a success into a failure, because its response makes no sense.
void mark_malformed(Asked& asked);

template <class Request>
Response<typename Request::Result> call(Endpoints& endpoints, const Request& request,
                                        const CallOptions& options = {}) {
    if constexpr (requires { request.idempotency_key; }) {
        if (request.idempotency_key.empty() && !options.is_harmless) {
            Request keyed = request;
            keyed.idempotency_key = new_idempotency_key();
            return call(endpoints, keyed, options);
        }
    }
    const Repeat repeat = options.is_harmless ? Repeat::harmless : Request::repeat;
    Response<typename Request::Result> response{
        endpoints.ask([&] { return request.http(); }, repeat, options.wait, options.is_last)};
    if constexpr (!std::is_same_v<typename Request::Result, NoResult>) {
        if (response && !response->read(parse_json(response.asked.reply.body))) {
            mark_malformed(response.asked);
        }
    }
    if constexpr (requires { request.explain(response.asked); }) {
        request.explain(response.asked);
    }
    return response;
}

}  // namespace cairn::client
