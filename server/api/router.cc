#include "server/api/router.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "server/api/cluster_api.h"
#include "server/api/dashboard_page.h"
#include "server/api/gateway_statistics.h"
#include "server/api/protobuf_api.h"
#include "server/api/token_api.h"
#include "server/api/transaction_api.h"
#include "server/api/value_api.h"
#include "server/base/append.h"
#include "server/base/duration.h"
#include "server/base/name_check.h"
#include "server/base/percent.h"

namespace cairn::server {
namespace {

static_assert(duration_max_ns == fsm::ttl_ns_max, "a ttl that is accepted must not fail to apply");

constexpr int retry_after_s = 1;
constexpr int backup_retry_after_s = 10;
// Until somebody frees space, or the next snapshot does.
constexpr int disk_full_retry_after_s = 10;

using Kind = Operation::Kind;

constexpr std::uint32_t timeout_input = Input::timeout;
constexpr std::uint32_t read_input = timeout_input | Input::consistency | Input::min_index;
constexpr std::uint32_t get_input = read_input | Input::lease | Input::after_index | Input::wait |
                                    Input::if_match | Input::if_none_match | Input::details;
constexpr std::uint32_t list_input = read_input | Input::lease | Input::prefix_text | Input::limit |
                                     Input::after_name | Input::keys_only | Input::at_index |
                                     Input::delimiter | Input::search | Input::details;
constexpr std::uint32_t remove_input = timeout_input | Input::if_match | Input::idempotency_key;
constexpr std::uint32_t put_input = remove_input | Input::if_none_match | Input::body;
constexpr std::uint32_t post_input = timeout_input | Input::idempotency_key | Input::body;
constexpr std::uint32_t patch_input =
    timeout_input | Input::if_match | Input::idempotency_key | Input::body;
constexpr std::uint32_t remove_all_input =
    timeout_input | Input::prefix_text | Input::idempotency_key;
constexpr std::uint32_t stream_input =
    Input::prefix_flag | Input::cursor | Input::stream_parameters | Input::websocket;

constexpr Route routes[] = {
    {"/v1/values/{name}", "GET, HEAD", get_input, decide_get, render_value},
    {"/v1/values/{name}", "PUT", put_input, decide_put, render_written},
    {"/v1/values/{name}", "DELETE", remove_input, decide_delete, render_deleted},
    {"/v1/values/{name}", "PATCH", patch_input, decide_touch, nullptr},
    {"/v1/values/{name}", "POST", post_input, decide_post, render_protobuf},
    {"/v1/raw/{name}", "GET, HEAD", get_input, decide_get, render_bytes},
    {"/v1/raw/{name}", "PUT", put_input | Input::ttl | Input::keep_expiry, decide_put_bytes,
     render_written},
    {"/v1/raw/{name}", "DELETE", remove_input, decide_delete, render_deleted_bytes},
    {"/v1/values", "GET, HEAD", list_input, decide_list, render_list},
    {"/v1/values", "DELETE", remove_all_input, decide_delete_prefix, nullptr},
    {"/v1/txn", "POST", post_input, decide_transaction, nullptr},
    {"/v1/history/{name}", "GET, HEAD", read_input | Input::after_index | Input::limit,
     decide_history, render_history},
    {"/v1/watch/{name}", "GET", stream_input, decide_watch},
    {"/v1/events/{name}", "GET", stream_input, decide_events},
    {"/v1/stream", "GET", Input::websocket, decide_socket},
    {"/v1/cluster", "GET, HEAD", timeout_input, decide_cluster, render_cluster},
    {"/v1/cluster/snapshot", "POST", timeout_input, decide_operation<Kind::take_snapshot>,
     render_snapshot},
    {"/v1/cluster/backup", "GET", read_input, decide_operation<Kind::backup>, render_backup},
    {"/v1/cluster/leader", "POST", timeout_input | Input::body, decide_transfer,
     render_transferred},
    {"/v1/cluster/members", "POST", timeout_input | Input::body, decide_add_member,
     render_member_added},
    {"/v1/cluster/members/{id}", "DELETE", timeout_input, decide_remove_member,
     render_member_removed},
    {"/v1/tokens", "GET", timeout_input, decide_list_tokens, render_tokens},
    {"/v1/tokens", "POST", timeout_input | Input::body, decide_create_token, render_token_created},
    {"/v1/tokens/{id}", "DELETE", timeout_input, decide_revoke_token, render_token_revoked},
    {"/v1/session", "POST", timeout_input, decide_begin_session, render_session, true},
    {"/v1/session", "DELETE", timeout_input, decide_end_session, render_session_ended, true},
    {"/metrics", "GET, HEAD", timeout_input | Input::metric_names, decide_metrics, render_metrics},
    {"/livez", "GET, HEAD", 0, decide_livez, nullptr, true},
    {"/readyz", "GET, HEAD", timeout_input, decide_operation<Kind::cluster_status>, render_readyz,
     true},
    {"/openapi.json", "GET, HEAD", 0, decide_openapi, nullptr, true},
    {"/", "GET, HEAD", 0, decide_page, render_page, true},
    {"/dashboard/{file}", "GET, HEAD", 0, decide_dashboard_file, nullptr, true},
    {"/cairn.js", "GET, HEAD", 0, decide_javascript_client, nullptr, true},
    // The gate accepts only OPTIONS *.
    {"*", "GET, HEAD, PUT, DELETE, POST", 0, decide_livez, nullptr, true},
};

static_assert(std::size(routes) < route_count_max);

std::span<const Route> find_routes(std::string_view path) {
    const auto matches = [path](const Route& route) {
        return route.has_variable() ? path.starts_with(route.fixed_path) : path == route.path;
    };
    const auto* const first = std::ranges::find_if(routes, matches);
    return {first, std::find_if_not(first, std::end(routes), matches)};
}

const Route* find_method(std::span<const Route> found, std::string_view method) {
    const auto route = std::ranges::find_if(found, [method](const Route& row) {
        return method == "HEAD" ? row.methods.ends_with("HEAD") : method == row.first_method;
    });
    return route == found.end() ? nullptr : &*route;
}

// "GET, HEAD, OPTIONS"
std::string allowed_methods(std::span<const Route> found) {
    std::string methods;
    for (const Route& route : found) {
        methods.append(route.methods).append(", ");
    }
    return methods + "OPTIONS";
}

// The checks that apply to all routes; false if the response is an error.
bool admit(const HttpRequest& request, const ApiOptions& options, std::span<const Route> found,
           const Route* route, Exchange& exchange) {
    ProblemExtras extras;
    const auto host = request.host();
    if (host.data() != nullptr && !host_allowed(host, options.allowed_hosts)) {
        extras.status = 421;
        respond_problem(exchange, Code::forbidden,
                        "The host " + shown(host) +
                            " is not allowed; use this node's IP address, or allow the host with "
                            "--allowed-host.",
                        extras);
        return false;
    }
    if (exchange.method == 0) {
        extras.status = 501;
        extras.outcome = Outcome::not_applied;
        respond_problem(exchange, Code::method_not_allowed,
                        "The method " + shown(request.method) + " is not supported.", extras);
        return false;
    }
    if (found.empty()) {
        respond_problem(exchange, Code::not_found,
                        "This path does not exist; /openapi.json lists all paths.");
        return false;
    }
    if (route == nullptr && request.method != "OPTIONS") {
        const std::string methods = allowed_methods(found);
        extras.allow = methods;
        extras.outcome = Outcome::not_applied;
        respond_problem(exchange, Code::method_not_allowed,
                        "This path does not support the method " + shown(request.method) +
                            "; use " + methods + ".",
                        extras);
        return false;
    }
    const bool is_stream = (found.front().inputs & Input::websocket) != 0;
    if ((exchange.is_write || is_stream) && !origin_allowed(request, options.origins)) {
        respond_problem(
            exchange, Code::forbidden,
            "Web pages of other origins can't write or open streams; allow an origin with "
            "--allowed-origin.");
        return false;
    }
    return true;
}

// Reads what the route supports into the exchange; false if the response is an error.
bool read_inputs(const HttpRequest& request, const Route& route, std::string_view path,
                 std::string_view query, Exchange& exchange) {
    const auto supports = [&route](std::uint32_t input) { return (route.inputs & input) != 0; };
    const auto refuse = [&exchange](std::string_view detail) {
        respond_invalid(exchange, detail);
        return false;
    };
    if (!request.body.empty() && !supports(Input::body)) {
        return refuse(request.method == "DELETE"
                          ? "DELETE takes no body; send the expected index as If-Match."
                          : "This request takes no body.");
    }
    if (const auto error = parse_parameters(query, route.inputs, exchange.parameters)) {
        return refuse(*error);
    }
    path.remove_prefix(route.fixed_path.size());
    if (!route.path.ends_with("{name}")) {
        exchange.name = path;
    } else if (!percent_decode(path, exchange.name)) {
        return refuse("The path contains a '%' without two hexadecimal digits; write % as %25.");
    } else if (!is_name(exchange.name, exchange.parameters.is_prefix)) {
        return refuse(name_rule);
    }
    exchange.is_read = supports(Input::consistency);
    if (supports(Input::if_match)) {
        exchange.if_match = parse_if_match(request.header("If-Match"));
        exchange.is_conditional = exchange.if_match.kind != IfMatch::Kind::absent;
        if (request.count("If-Match") > 1 || exchange.if_match.kind == IfMatch::Kind::several ||
            exchange.if_match.kind == IfMatch::Kind::malformed) {
            return refuse("If-Match must be one index in double quotes, such as \"42\", or *.");
        }
    }
    if (supports(Input::if_none_match)) {
        parse_if_none_match(request.header("If-None-Match"), exchange.if_none_match);
        if (request.count("If-None-Match") > 1 ||
            exchange.if_none_match.kind == IfNoneMatch::Kind::malformed) {
            return refuse("If-None-Match must be * or indexes in double quotes, such as \"42\".");
        }
    }
    const auto key = request.header("Idempotency-Key");
    if (supports(Input::idempotency_key) && key.data() != nullptr &&
        refuse_idempotency_key(key, exchange)) {
        return false;
    }
    const auto coding = request.header("Content-Encoding");
    if (supports(Input::body) && !coding.empty() && !equal_ignoring_case(coding, "identity")) {
        respond_problem(exchange, Code::unsupported_media_type,
                        "Content-Encoding is not supported; send the body uncompressed.");
        return false;
    }
    return true;
}

bool is_write_method(std::string_view method) {
    return method == "PUT" || method == "DELETE" || method == "POST" || method == "PATCH";
}

void append_node_headers(const NodeView& view, std::uint64_t index, HttpResponse& response) {
    append_all(response.headers, "Cairn-Index: ", index, "\r\nCairn-Node: ", view.node,
               "\r\nCairn-Leader: ", view.leader.load(std::memory_order_relaxed), "\r\n");
}

}  // namespace

std::span<const Route> all_routes() {
    return routes;
}

std::string_view route_name(std::size_t number) {
    return number == 0 || number > std::size(routes) ? "none" : routes[number - 1].path;
}

bool is_event_source(const HttpRequest& request) {
    const Route* const route =
        find_method(find_routes(split_target(request.target).first), request.method);
    return route != nullptr && route->inputs == stream_input &&
           transport_of(request) == StreamTransport::event_stream;
}

Decision decide(const HttpRequest& request, const ApiOptions& options, Operation& operation,
                Exchange& exchange) {
    exchange.reset();
    exchange.is_write = is_write_method(request.method);
    exchange.response.head_only = request.method == "HEAD";
    exchange.method = static_cast<std::uint8_t>(method_number(request.method));
    read_cors(request, options.origins, exchange.cors);
    const auto [path, query] = split_target(request.target);
    const std::span<const Route> found = find_routes(path);
    if (!found.empty()) {
        exchange.route = static_cast<std::uint8_t>(found.data() - routes + 1);
    }
    const Route* const route = find_method(found, request.method);
    if (!admit(request, options, found, route, exchange)) {
        return Decision::respond;
    }
    if (request.method == "OPTIONS") {
        const std::string methods = allowed_methods(found);
        exchange.response.status = 204;
        exchange.response.add_header("Allow", methods);
        append_preflight_headers(request, exchange.cors, methods, exchange.response);
        return Decision::respond;
    }
    if (!route->is_public && !admit_caller(exchange)) {
        exchange.name = path;  // for the audit log
        return Decision::respond;
    }
    if (!read_inputs(request, *route, path, query, exchange)) {
        return Decision::respond;
    }
    exchange.render = route->render;
    exchange.is_public = route->is_public;
    const Decision decision = route->decide(request, options, operation, exchange);
    const bool is_allowed = route->is_public || decision == Decision::respond ||
                            exchange.is_multiplexed ||
                            (decision == Decision::operate ? authorize(operation, exchange)
                                                           : authorize(exchange.stream, exchange));
    return is_allowed ? decision : Decision::respond;
}

void render(const Operation& operation, const NodeView& view, Exchange& exchange) {
    if (operation.failure == Failure::none) {
        exchange.render(operation, exchange);
    } else if (operation.failure == Failure::overloaded && operation.kind == Kind::backup) {
        ProblemExtras extras;
        extras.retry_after_s = backup_retry_after_s;
        respond_problem(exchange, Code::overloaded,
                        "This node is busy with other backups; retry later, or use another node.",
                        extras);
    } else {
        render_failure(operation.failure, view.leader.load(std::memory_order_relaxed), exchange);
    }
}

void render_failure(Failure failure, std::uint64_t leader, Exchange& exchange) {
    ProblemExtras extras;
    extras.leader = leader;
    extras.retry_after_s = retry_after_s;
    Code code = Code::unavailable;
    std::string detail;
    switch (failure) {
        case Failure::no_leader:
            detail = "There is no leader, or it can't be reached; retry, or use another node.";
            break;
        case Failure::overloaded:
            code = Code::overloaded;
            detail = "This node or the leader is overloaded; retry later.";
            break;
        case Failure::dropped:
            detail = "The leader changed before the write was committed; retry it.";
            break;
        case Failure::interrupted:
            detail = "The leader was lost before it responded.";
            extras.outcome = exchange.is_write ? Outcome::unknown : Outcome::none;
            break;
        case Failure::draining:
            detail = "This node is shutting down; use another node.";
            break;
        case Failure::disk_full:
            code = Code::disk_full;
            detail =
                "The leader's disk is full. Reads and deletes still work; writes need free space "
                "on that disk.";
            extras.retry_after_s = disk_full_retry_after_s;
            break;
        case Failure::unknown:
            code = Code::timeout;
            detail = "The request timed out.";
            extras.retry_after_s = 0;
            extras.outcome = exchange.is_write ? Outcome::unknown : Outcome::none;
            break;
        case Failure::timeout:
        case Failure::none:
            code = Code::timeout;
            detail = "The request timed out; retry, or set a longer timeout (at most 60s).";
            extras.retry_after_s = 0;
            break;
    }
    if (extras.outcome == Outcome::unknown) {
        detail +=
            " The write may have been applied. If you sent an Idempotency-Key, retry with it; "
            "otherwise check the current state first.";
    }
    respond_problem(exchange, code, detail, extras);
}

void append_standard_headers(const NodeView& view, const Operation* operation, Exchange& exchange) {
    const bool served = operation != nullptr && operation->served_index != 0;
    const std::uint64_t index =
        served ? operation->served_index : view.applied_index.load(std::memory_order_relaxed);
    append_node_headers(view, index, exchange.response);
    append_cors_headers(exchange.cors, exchange.response);
    if (operation != nullptr && operation->failure == Failure::none && operation->output.replayed) {
        exchange.response.add_header("Idempotency-Replayed", "true");
    }
    if (exchange.is_read) {
        // What the read got, which isn't always what it asked for.
        const Consistency consistency =
            operation != nullptr ? operation->consistency : exchange.parameters.consistency;
        // A cached response wouldn't have this consistency.
        append_all(exchange.response.headers, "Cairn-Consistency: ",
                   Parameters::consistency_names[static_cast<std::size_t>(consistency)],
                   "\r\nCache-Control: no-cache\r\n");
    }
}

void append_standard_headers(const NodeView& view, HttpResponse& response) {
    append_node_headers(view, view.applied_index.load(std::memory_order_relaxed), response);
}

void append_server_timing(const WriteTiming& timing, std::int64_t now_ns, HttpResponse& response) {
    std::string_view before = "Server-Timing: ";
    const auto append = [&](std::string_view name, std::int64_t ns) {
        // Hundredths of a millisecond, cut.
        const auto hundredths = static_cast<std::uint64_t>(std::max<std::int64_t>(ns, 0) / 10'000);
        append_all(response.headers, std::exchange(before, ", "), name, ";dur=", hundredths / 100,
                   ".", hundredths / 10 % 10, hundredths % 10);
    };
    if (timing.started_ns != 0) {
        append("queue", timing.started_ns - timing.received_ns);
        if (timing.forwarded) {
            append("forward", now_ns - timing.started_ns);
        }
        if (timing.commit_ns != 0) {
            append("commit", timing.commit_ns);
        }
    }
    append("total", now_ns - timing.received_ns);
    response.headers += "\r\n";
}

std::size_t body_bytes_max(const ApiOptions& options) {
    // A byte of a value has up to six in JSON (\u0001).
    return options.max_value_bytes * 6 + (std::size_t{64} << 10);
}

HttpResponse body_too_large_response(const HttpRequest& request, const ApiOptions& options) {
    ProblemExtras extras;
    extras.outcome = is_write_method(request.method) ? Outcome::not_applied : Outcome::none;
    HttpResponse response =
        problem(Code::too_large,
                "The body is too large. The limit is " + std::to_string(body_bytes_max(options)) +
                    " bytes, and " + std::to_string(options.max_value_bytes) +
                    " bytes for a value (--max-value-bytes).",
                extras);
    response.close = true;
    return response;
}

}  // namespace cairn::server
