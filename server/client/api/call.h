// Sends a typed request, with retries on other nodes. For the thread of its Endpoints; blocks.
//
// A request is a struct with
// - `Result`, whose read() takes the JSON of a success, and returns false if that is malformed;
// - `repeat`, which says whether it may be sent twice;
// - http(), its form on the wire;
// - optionally `ability`, for mark_too_old() if a node lacks the route;
// - optionally `at`, a moment in the past, which nodes without a history refuse;
// - optionally `comment`, which fails at once in a cluster that can't store it;
// - optionally explain(), which corrects the verdict on a failure that only this request can have.
#pragma once

#include <chrono>
#include <string>
#include <string_view>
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

// Turns a failure into "… is too old to `ability`; upgrade it".
void mark_too_old(Asked& asked, std::string_view ability);

// Whether a write with a comment has changed nothing, because a node or the cluster is too old.
bool lacks_comments(const Asked& asked);
inline constexpr const char* no_comments_text =
    "the cluster is too old to store comments; upgrade it and run cairn upgrade finish, or leave "
    "out --comment";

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
    bool has_comment = false;
    if constexpr (requires { request.comment; }) {
        has_comment = !request.comment.empty();
    }
    Response<typename Request::Result> response{
        endpoints.ask([&] { return request.http(); }, repeat, options.wait,
                      has_comment ? lacks_comments : options.is_last)};
    if (has_comment && lacks_comments(response.asked)) {
        response.asked.verdict = {.exit_status = exit_refused, .reason = no_comments_text};
    }
    if constexpr (!std::is_same_v<typename Request::Result, NoResult>) {
        if (response && !response->read(parse_json(response.asked.reply.body))) {
            mark_malformed(response.asked);
        }
    }
    if constexpr (requires { Request::ability; }) {
        if (response.status() == exit_not_found || is_unexplained_404(response.asked.reply)) {
            mark_too_old(response.asked, Request::ability);
        }
    }
    if constexpr (requires { request.at; }) {
        if (!request.at.empty() &&
            problem_reason(response.asked.reply) == Reason::unknown_parameter) {
            mark_too_old(response.asked, "have a history");
        }
    }
    if constexpr (requires { request.explain(response.asked); }) {
        request.explain(response.asked);
    }
    return response;
}

}  // namespace cairn::client
