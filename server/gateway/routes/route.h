// What a route is: one coroutine from a request to its response, which parses, calls the service
// and renders. Most are serve_call() with two plain functions.
//
// Routes run on the gateway thread. The functions that parse and render may run on the worker's,
// while nothing else uses the request.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include <nlohmann/json_fwd.hpp>

#include "server/connections/gateway_options.h"
#include "server/connections/http/http_response.h"
#include "server/connections/http/http_types.h"
#include "server/gateway/formats/parameters.h"
#include "server/gateway/formats/precondition.h"
#include "server/service/service.h"

namespace cairn::server {

inline constexpr std::string_view json_type = "application/json";
inline constexpr std::string_view protobuf_type = "application/x-protobuf";

struct ApiRequest;

// How a connection treats the requests for a path. All routes of one path have the same kind.
enum class RouteKind : std::uint8_t {
    plain,
    // A node at its limit of connections still serves the next five. The last two need an
    // administrator for that, or a cluster without tokens.
    liveness,  // it never waits for another node to confirm a token
    readiness,
    metrics,  // what a client leaves unread never hides the response
    administration,
    cluster,  // its writes are in the node's log, too
    // It replaces the token, so that isn't confirmed, and a client without one can send its body.
    sign_in,
};

// One method of one path; openapi.json describes the same.
struct Route {
    std::string_view path;     // "/v1/values/{name}", also in metrics and logs
    std::string_view methods;  // "PUT", "GET" or "GET, HEAD"
    std::uint64_t inputs;      // Input bits
    Awaitable<HttpResponse> (*handle)(ApiRequest& request);
    RouteKind kind = RouteKind::plain;
    bool is_public = false;       // needs no token
    bool watches_client = false;  // its call may wait for long, and ends if the client leaves
    bool only_reads = false;      // the route changes nothing, although its method is POST

    // Computed once, not for each request.
    std::string_view fixed_path = path.substr(0, path.find('{'));
    std::string_view first_method = methods.substr(0, methods.find(','));
    bool has_variable() const { return fixed_path.size() < path.size(); }
};

// Each source file lists its routes. Those of the same path are neighbors.
std::span<const Route> value_routes();
std::span<const Route> waiter_routes();
std::span<const Route> transaction_routes();
std::span<const Route> plan_routes();
std::span<const Route> flag_routes();
std::span<const Route> history_routes();
std::span<const Route> stream_routes();
std::span<const Route> cluster_routes();
std::span<const Route> store_routes();
std::span<const Route> client_routes();
std::span<const Route> token_routes();
std::span<const Route> user_routes();
std::span<const Route> dashboard_routes();

// When a route gets it, the general checks have passed, and the inputs that the route supports are
// read.
struct ApiRequest {
    // Finds the route, and prepares the context, which has its caller. All outlive this.
    ApiRequest(const HttpRequest& http_request, const ApiOptions& api_options, Service& of_thread,
               Context& of_session, bool has_tls);

    // Returns `parse_body(*this)`.
    template <class Parse>
    auto parse(Parse parse_body) {
        return service.worker().run(has_large_body(),
                                    [this, parse_body] { return parse_body(*this); });
    }

    template <class Call>
    auto call(Call made) {
        return service.call(context, std::move(made));
    }

    RouteKind kind() const { return routes.empty() ? RouteKind::plain : routes.front().kind; }
    bool has_large_body() const { return http.body.size() > Worker::small_request_bytes_max; }
    // Whether the result of the last call is for the worker to render.
    bool has_large_answer() const {
        return context.receipt.answer_bytes > Worker::small_result_bytes_max;
    }
    // Whether the body is declared as this media type.
    bool has_content_type(std::string_view type) const {
        return equal_ignoring_case(media_type(http.header("Content-Type")), type);
    }
    // Whether the body is declared as JSON, or has no type. Writes from other sites are refused by
    // their Origin. But HTML that was injected into an allowed page can send a form, so a form's
    // types count only where no form can have sent them: that of `curl -d` without an Origin, and
    // that of fetch() with another method than POST.
    bool has_json_body() const {
        const std::string_view type = http.header("Content-Type");
        return type == json_type || type.data() == nullptr || has_content_type(json_type) ||
               (has_content_type("text/plain") && http.method != "POST") ||
               (has_content_type("application/x-www-form-urlencoded") && http.count("Origin") == 0);
    }
    // Of the last call: UTC = log time (deadlines of values) + this.
    std::int64_t utc_offset_ns() const { return context.receipt.served->utc_offset_ns; }

    const HttpRequest& http;
    const ApiOptions& options;
    Service& service;
    Context& context;
    const bool is_secure;  // the connection has TLS

    std::string_view path;  // still encoded, like the query
    std::string_view query;
    std::span<const Route> routes;  // of the path
    const Route* route = nullptr;   // of the path and the method

    std::string name;               // the variable of the path; name or prefix of the query
    bool is_name_valid = true;      // as far as its percent-encoding goes
    bool has_allowed_host = false;  // that check has passed, perhaps for an earlier request
    bool is_write = false;          // errors then say whether it was applied
    bool is_read = false;           // the response says with which consistency
    Parameters parameters;
    Precondition if_match;
    Precondition if_none_match;
    std::optional<std::string> idempotency_key;
};

// The route that makes the call which `parse(request)` returns. It responds with the problem of
// either, or with `render(request, value)`.
template <auto parse, auto render>
Awaitable<HttpResponse> serve_call(ApiRequest& request) {
    using Parsed = decltype(parse(request));
    Parsed parsed = request.has_large_body() ? Parsed(Problem()) : parse(request);
    if (request.has_large_body()) {
        const auto parse_large = [&] { parsed = parse(request); };
        co_await request.service.worker().run_large(parse_large);
    }
    if (!parsed) {
        co_return parsed.error();
    }
    const auto result = co_await request.service.call(request.context, std::move(*parsed));
    if (!result) {
        co_return result.error();
    }
    if (request.has_large_answer()) {
        HttpResponse response;
        const auto render_large = [&] { response = render(request, *result); };
        co_await request.service.worker().run_large(render_large);
        co_return response;
    }
    co_return render(request, *result);
}

// The `parse` of a call that takes nothing from the request.
template <class Call>
Result<Call> default_call(const ApiRequest& /*request*/) {
    return Call{};
}

// Bytes that aren't UTF-8 become U+FFFD.
HttpResponse json_response(const nlohmann::ordered_json& json, int status = 200);
// The same for secrets and rights, which no cache may keep.
HttpResponse uncached_response(const nlohmann::ordered_json& json, int status = 200);

// Adds the comment in the query to a guard, which may have one from the body.
inline std::optional<Problem> add_query_comment(const ApiRequest& request, Guard& guard) {
    if (request.parameters.comment.empty()) {
        return std::nullopt;
    }
    if (!std::exchange(guard.comment, request.parameters.comment).empty()) {
        return invalid("The request has a comment in the body and in the query; use only one.");
    }
    return std::nullopt;
}

// For a body that isn't JSON, on a route that also takes protobuf.
inline Problem with_protobuf_hint(const ApiRequest& request, Problem problem) {
    if (request.http.count("Content-Type") == 0 && problem.detail.contains("not valid JSON")) {
        problem.detail += " For protobuf, send Content-Type: application/x-protobuf.";
    }
    return problem;
}

// Returns 0 unless the text is 16 hexadecimal digits.
std::uint64_t hexadecimal_id_of(std::string_view text);

inline Problem unsupported_media_type(
    std::string_view detail = "Send the body as JSON with Content-Type: application/json.") {
    return {Reason::unsupported_media_type, std::string(detail)};
}

}  // namespace cairn::server
