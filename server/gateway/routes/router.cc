#include "server/gateway/routes/router.h"

#include <algorithm>
#include <charconv>
#include <string>
#include <tuple>
#include <vector>

#include <nlohmann/json.hpp>

#include "server/base/name_check.h"
#include "server/base/percent.h"
#include "server/connections/http/allowed_origins.h"
#include "server/connections/http/request_trace.h"
#include "server/gateway/streams/stream_transport.h"

namespace cairn::server {
namespace {

std::vector<std::span<const Route>> routes_by_path() {
    std::vector<std::span<const Route>> groups;
    for (std::span<const Route> rest = all_routes(); !rest.empty();) {
        const auto is_same = [&rest](const Route& route) { return route.path == rest[0].path; };
        groups.emplace_back(rest.begin(), std::ranges::find_if_not(rest, is_same));
        rest = rest.subspan(groups.back().size());
    }
    return groups;
}

std::span<const Route> find_routes(std::string_view path) {
    static const std::vector<std::span<const Route>> groups = routes_by_path();
    const auto found = std::ranges::find_if(groups, [path](std::span<const Route> group) {
        const Route& route = group.front();
        return route.has_variable() ? path.starts_with(route.fixed_path) : path == route.path;
    });
    return found == groups.end() ? std::span<const Route>() : *found;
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

HttpResponse wrong_method(int status, std::string_view detail) {
    HttpProblem problem(
        Problem{Reason::method_not_allowed, std::string(detail), Outcome::not_applied});
    problem.status = status;
    return problem;
}

// Whether the request is for this node, and for one of its routes.
std::optional<HttpResponse> check_destination(ApiRequest& request) {
    const HttpRequest& http = request.http;
    if (!request.has_allowed_host) {
        if (const auto refusal = host_refusal(http, request.options.allowed_hosts)) {
            return Problem{Reason::host_not_allowed, *refusal};
        }
        request.has_allowed_host = true;
    }
    if (request.route == nullptr && method_name(http.method) == other_method) {
        return wrong_method(501, "The method " + shown(http.method) + " is not supported.");
    }
    if (request.routes.empty()) {
        const bool is_of_etcd = request.path.starts_with("/v3/") || request.path == "/version";
        return Problem{Reason::no_such_path,
                       std::string("This path does not exist; /openapi.json lists all paths.") +
                           (is_of_etcd ? " The etcd API has its own port, set with --etcd." : "")};
    }
    if (request.route == nullptr && http.method != "OPTIONS") {
        const std::string methods = allowed_methods(request.routes);
        HttpResponse response =
            wrong_method(405, "This path does not support the method " + shown(http.method) +
                                  "; use " + methods + ".");
        response.add_header("Allow", methods);
        return response;
    }
    const bool is_stream = (request.routes.front().inputs & Input::websocket) != 0;
    if ((request.is_write || is_stream) && !origin_allowed(http, request.options.origins)) {
        return Problem{Reason::origin_not_allowed,
                       "Web pages of other origins can't write or open streams; allow an origin "
                       "with --allowed-origin."};
    }
    return std::nullopt;
}

// Reads the headers that the route supports. A write must not go on without its condition.
std::optional<Problem> read_conditions(ApiRequest& request) {
    const HttpRequest& http = request.http;
    const std::uint64_t inputs = request.route->inputs;
    if ((inputs & Input::if_match) != 0) {
        request.if_match = parse_precondition(http.header("If-Match"));
        if (request.if_match.kind == Precondition::Kind::malformed ||
            request.if_match.tags.size() > 1 || http.count("If-Match") > 1) {
            return invalid("If-Match must be one index, such as 42 or \"42\", or *.");
        }
    } else if (request.is_write && http.count("If-Match") > 0) {
        return invalid(
            "This request doesn't support If-Match. Send it with a PUT, PATCH or DELETE of one "
            "value, or put the condition into the body of a transaction.");
    }
    if ((inputs & Input::if_none_match) != 0) {
        request.if_none_match = parse_precondition(http.header("If-None-Match"));
        if (request.if_none_match.kind == Precondition::Kind::malformed ||
            http.count("If-None-Match") > 1) {
            return invalid("If-None-Match must be * or indexes, such as 42 or \"42\".");
        }
    } else if (request.is_write && http.count("If-None-Match") > 0) {
        return invalid(
            "This request doesn't support If-None-Match. Send it with a PUT of one value, or put "
            "the condition into the body of a transaction.");
    }
    if (const auto key = http.header("Idempotency-Key");
        (inputs & Input::idempotency_key) != 0 && key.data() != nullptr) {
        request.idempotency_key = key;
    }
    return std::nullopt;
}

// Whether {name} in the path is a folder, as in /v1/values/app/. Only the query can name a value
// that ends with a slash.
bool names_folder(const ApiRequest& request) {
    if ((!request.name.empty() && request.name.back() != '/') ||
        (request.route->inputs & Input::name) == 0) {
        return false;
    }
    std::vector<QueryParameter> given;
    std::string error;  // parse_parameters() reports it
    return request.is_name_valid && is_path_name(request.name, true) &&
           parse_query(request.query, given, error) &&
           std::ranges::count(given, "name", &QueryParameter::name) == 0;
}

// Turns a read of a folder into a list, and a stream of a folder into a prefix stream. A write is
// never extended to a whole folder.
void resolve_folder(ApiRequest& request) {
    if ((request.route->inputs & Input::prefix_flag) != 0) {
        request.parameters.is_prefix = true;
    } else if (request.route->fixed_path == "/v1/values/" && !request.is_write) {
        request.routes = find_routes("/v1/values");
        request.route = find_method(request.routes, request.http.method);
        request.context.route = request.route->path;
        request.parameters.prefix = request.name;
        request.parameters.is_prefix = true;
    }
}

// Returns the error for a folder on a route for one value. It suggests the requests that the client
// may have meant.
std::string folder_error(const ApiRequest& request) {
    const std::string_view route = request.route->fixed_path;
    std::string folder;
    percent_encode_path(request.name, folder);
    const std::string way = request.http.method == "DELETE"
                                ? "To delete all its values, use DELETE /v1/values?prefix=" + folder
                            : request.is_write ? "Add the name of a value"
                            : route == "/v1/history/"
                                ? "To list its changes, use /v1/changes?prefix=" + folder
                            : route == "/v1/raw/" ? "To list it, use /v1/values/" + folder
                                                  : "To follow it, leave out prefix=false";
    return "The path names a folder. " + way +
           ". For one value whose name ends with a slash, use " + std::string(route) +
           "?name=NAME.";
}

// Checks a route's {name}. Proxies and URL libraries rewrite paths with some names, so those are
// only accepted in the query.
std::optional<Problem> check_path_name(const ApiRequest& request) {
    const std::string_view route = request.route->fixed_path;
    if (!request.is_name_valid) {
        return invalid("The path contains a '%' without two hexadecimal digits; write % as %25.");
    }
    if (request.parameters.name) {
        if (request.path == route) {
            return std::nullopt;
        }
        return invalid(
            "The request has a name in the path and in the query; use only one of them.");
    }
    if (is_path_name(request.name, request.parameters.is_prefix)) {
        return std::nullopt;
    }
    if (!request.name.empty() && names_folder(request)) {
        return invalid(folder_error(request));
    }
    return invalid(
        "Names in the path must be 1 to 512 bytes of UTF-8 without control characters, and "
        "without empty, \".\" or \"..\" segments. Send any other name percent-encoded in the "
        "query: " +
        std::string(route) + "?name=NAME.");
}

// Reads what the route supports into the request.
std::optional<Problem> read_inputs(ApiRequest& request) {
    if (names_folder(request)) {
        resolve_folder(request);
    }
    const Route& route = *request.route;
    if (!request.http.body.empty() && (route.inputs & Input::body) == 0) {
        return invalid(request.http.method == "DELETE"
                           ? "DELETE takes no body; send the expected index as If-Match."
                           : "This request takes no body.");
    }
    // Beside a folder in the path, `prefix` is a flag, as it is for streams.
    const bool lists_path = !request.parameters.prefix.empty();
    std::optional<std::string> error = parse_parameters(
        (route.inputs & Input::any_query) != 0 ? std::string_view() : request.query,
        lists_path ? (route.inputs & ~Input::prefix_text) | Input::prefix_flag : route.inputs,
        request.parameters);
    if (lists_path && !request.parameters.is_prefix) {
        error =
            "The request has a folder in the path and a prefix in the query; use only one of them.";
    }
    if ((route.inputs & Input::prefix_text) != 0) {
        request.name = request.parameters.prefix;
    } else if (request.parameters.name) {
        request.name = *request.parameters.name;
    }
    if (error) {
        return invalid(*error, request.parameters.has_unknown ? Reason::unknown_parameter
                                                              : Reason::invalid_request);
    }
    if ((route.inputs & Input::name) != 0) {
        if (std::optional<Problem> problem = check_path_name(request)) {
            return problem;
        }
    }
    request.context.timeout_ms = request.parameters.timeout_ms;
    request.is_read = (route.inputs & Input::consistency) != 0;
    return read_conditions(request);
}

}  // namespace

std::span<const Route> all_routes() {
    static const std::vector<Route> all = [] {
        std::vector<Route> routes;
        for (const std::span<const Route> some :
             {value_routes(), waiter_routes(), transaction_routes(), plan_routes(), flag_routes(),
              history_routes(), stream_routes(), cluster_routes(), store_routes(), client_routes(),
              token_routes(), user_routes(), dashboard_routes()}) {
            routes.insert(routes.end(), some.begin(), some.end());
        }
        // The gate accepts only OPTIONS *, which no function handles.
        routes.push_back({"*", "GET, HEAD, PUT, DELETE, POST", 0, nullptr, RouteKind::plain, true});
        return routes;
    }();
    return all;
}

ApiRequest::ApiRequest(const HttpRequest& http_request, const ApiOptions& api_options,
                       Service& of_thread, Context& of_session, bool has_tls)
    : http(http_request),
      options(api_options),
      service(of_thread),
      context(of_session),
      is_secure(has_tls) {
    std::tie(path, query) = split_target(http.target);
    // OpenFeature's providers append their path to a base URL, also to one with a final slash.
    path.remove_prefix(path.starts_with("//ofrep/") ? 1 : 0);
    routes = find_routes(path);
    // Load balancers such as HAProxy check readiness with OPTIONS.
    const bool is_probe =
        kind() == RouteKind::readiness && http.method == "OPTIONS" && !is_preflight(http);
    route = find_method(routes, is_probe ? "GET" : http.method);
    is_write = http.is_write() && (route == nullptr || !route->only_reads);
    if (!routes.empty()) {
        const std::string_view variable = path.substr(routes.front().fixed_path.size());
        if (routes.front().path.ends_with("{name}") || routes.front().path.ends_with("{key}")) {
            is_name_valid = percent_decode(variable, name);
        } else {
            name = variable;
        }
    }
    const RequestTrace trace = trace_of(http);
    // An unknown method can be the rest of a body whose Content-Length was too small.
    context.method = method_name(http.method);
    context.route = routes.empty() ? no_route : routes.front().path;
    context.request_id.clear();
    context.trace_id.clear();
    if (!trace.request_id.empty() || !trace.trace_id.empty()) {
        context.request_id = trace.request_id;
        context.trace_id = trace.trace_id;
    }
    context.timeout_ms = 0;
    context.receipt = {};
}

HttpResponse json_response(const nlohmann::ordered_json& json, int status) {
    HttpResponse response(json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
    response.status = status;
    return response;
}

HttpResponse uncached_response(const nlohmann::ordered_json& json, int status) {
    HttpResponse response = json_response(json, status);
    response.add_header("Cache-Control", "no-store");
    return response;
}

std::uint64_t hexadecimal_id_of(std::string_view text) {
    std::uint64_t id = 0;
    const char* const end = text.data() + text.size();
    return text.size() == 16 && std::from_chars(text.data(), end, id, 16).ptr == end ? id : 0;
}

HttpResponse refuse_stranger(ApiRequest& request) {
    request.name = request.path;  // for the audit log
    return *request.context.caller.refusal();
}

std::optional<HttpResponse> check_request(ApiRequest& request) {
    if (std::optional<HttpResponse> response = check_destination(request)) {
        return response;
    }
    if (request.route == nullptr) {  // the method is OPTIONS
        const std::string methods = allowed_methods(request.routes);
        HttpResponse response;
        response.status = 204;
        response.add_header("Allow", methods);
        add_preflight_headers(request.http, request.options.origins, methods, response);
        return response;
    }
    // The service would refuse a stranger, too, but only after the request is parsed.
    Caller& caller = request.context.caller;
    caller.refresh(request.service.view().tokens);
    if (!request.route->is_public && !caller.is_admitted()) {
        return refuse_stranger(request);
    }
    if (std::optional<Problem> problem = read_inputs(request)) {
        return std::move(*problem);
    }
    const auto coding = request.http.header("Content-Encoding");
    if ((request.route->inputs & Input::body) != 0 && !coding.empty() &&
        !equal_ignoring_case(coding, "identity")) {
        return unsupported_media_type(
            "Content-Encoding is not supported; send the body uncompressed.");
    }
    if ((request.route->inputs & Input::only_json) != 0 && !request.has_json_body()) {
        return unsupported_media_type();
    }
    return std::nullopt;
}

void explain_problem(const ApiRequest& request, int status, Problem& problem) {
    if (request.is_write && problem.outcome == Outcome::none) {
        problem.outcome = Outcome::not_applied;
    }
    if (status == 412 && request.if_match.is_weak()) {
        problem.detail +=
            " If-Match has a weak entity tag (W/), which never matches. Proxies that compress "
            "responses make tags weak; send the tag without W/.";
    }
}

bool is_refusal_by_sick_node(const Problem& problem, const NodeView& node) {
    return problem.outcome == Outcome::not_applied &&
           (problem.has_ready_peer || problem.failure == Failure::draining ||
            (problem.failure == Failure::no_leader && (node.leader == 0 || node.has_unheard_link)));
}

void set_refusal_status(const HttpRequest& request, HttpResponse& refusal) {
    if (refusal.problem && refusal.status == 503 &&
        request.header("Cairn-Refusal-Status") == "502") {
        refusal.status = refusal.problem->status = 502;
    }
}

void keep_event_source(const RequestHead& head, HttpResponse& response) {
    const HttpRequest& request = head.request;
    if ((response.status != 503 && response.status != 504) ||
        request.count("Cairn-Refusal-Status") > 0) {
        return;
    }
    const Route* const route =
        find_method(find_routes(split_target(request.target).first), request.method);
    if (route != nullptr && (route->inputs & Input::cursor) != 0 &&
        transport_of(request) == StreamTransport::event_stream) {
        make_retry_later(response, head.minor_version > 0);
    }
}

}  // namespace cairn::server
