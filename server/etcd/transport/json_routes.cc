#include "server/etcd/transport/json_routes.h"

#include <algorithm>
#include <array>
#include <string>
#include <tuple>

#include "server/base/append.h"
#include "server/base/json_text.h"
#include "server/base/percent.h"
#include "server/connections/http/allowed_origins.h"
#include "server/etcd/transport/transport.h"

namespace cairn::server::etcd {
namespace {

// ---- etcd's /health, /livez and /readyz, which need no token

// A check has a path of its own, and also runs for the first segment of that path.
struct ProbeCheck {
    std::string_view name() const { return path.substr(path.rfind('/') + 1); }
    bool runs_for(std::string_view requested) const {
        return requested == path || requested == path.substr(0, path.rfind('/'));
    }

    std::string_view path;
    HealthCheck kind;
};

constexpr auto probe_checks = std::to_array<ProbeCheck>({
    {"/livez/serializable_read", HealthCheck::serializable_read},
    // This stands for etcd's alarm, which Cairn never raises: a node serves no damaged data.
    {"/readyz/data_corruption", HealthCheck::serializable_read},
    {"/readyz/serializable_read", HealthCheck::serializable_read},
    {"/readyz/linearizable_read", HealthCheck::linearizable_read},
    {"/readyz/non_learner", HealthCheck::non_learner},
});

// `text` ends with "&" for a whole parameter, or with "=" for any value.
bool probe_query_has(std::string_view target, const std::string& text) {
    return ("&" + std::string(split_target(target).second) + "&").find("&" + text) !=
           std::string::npos;
}

Task report_health(Call call, std::string_view target, HttpResponse& response) {
    const HealthCheck kind = probe_query_has(target, "serializable=true&")
                                 ? HealthCheck::serializable_read
                                 : HealthCheck::linearizable_read;
    const std::optional<std::string> reason = co_await check_health(call, kind);
    response.status = reason ? 503 : 200;
    response.body = reason ? R"({"health":"false","reason":)" : R"({"health":"true","reason":)";
    append_json_string(reason.value_or(""), response.body);
    response.body += "}";
}

Task report_checks(Call call, std::string_view target, HttpResponse& response) {
    const std::string_view path = split_target(target).first;
    std::string lines;
    bool has_passed = true;
    for (const ProbeCheck& check : probe_checks) {
        const std::string name(check.name());
        if (!check.runs_for(path) ||
            (path != check.path && probe_query_has(target, "exclude=" + name + "&"))) {
            continue;
        }
        const std::optional<std::string> reason = co_await check_health(call, check.kind);
        has_passed = has_passed && !reason;
        lines += reason ? "[-]" + name + " failed: " + *reason + "\n" : "[+]" + name + " ok\n";
    }
    const bool is_verbose =
        probe_query_has(target, "verbose&") || probe_query_has(target, "verbose=");
    response.status = has_passed ? 200 : 503;
    response.content_type = "text/plain; charset=utf-8";
    response.body = (is_verbose || !has_passed ? lines : "") + (has_passed ? "ok\n" : "\n");
}

bool is_probe_path(std::string_view path) {
    return path == health_path ||
           std::ranges::any_of(probe_checks,
                               [path](const ProbeCheck& check) { return check.runs_for(path); });
}

// ---- all routes

// Any Content-Type is accepted, so any web page could send these requests without a preflight.
// /version and /health show no data, and probes ask for them by any name.
std::optional<GrpcCode> check_json_destination(const ApiOptions& api, const HttpRequest& http,
                                               const Method* method, std::string_view route,
                                               HttpResponse& response) {
    const auto fail = [&response](const Status& status) {
        set_json_error(status, response);
        return status.code;
    };
    if (const auto refusal = host_refusal(http, api.allowed_hosts);
        refusal && route != version_path && route != health_path) {
        return fail({GrpcCode::permission_denied, *refusal});
    }
    if (route == no_route) {
        const std::string_view path = split_target(http.target).first;
        if (path.starts_with("/v3/") || path.starts_with("/v3beta/")) {
            return fail(unimplemented(path));
        }
        return fail({GrpcCode::not_found,
                     "This port serves the etcd v3 API, whose paths start with /v3/. The HTTP "
                     "API, metrics and the cairn command use the port of --http."});
    }
    const std::string_view allowed = method != nullptr ? "POST" : "GET, HEAD";
    // Load balancers such as HAProxy check health with OPTIONS.
    if (http.method == "OPTIONS" && route == health_path && !is_preflight(http)) {
        response.add_header("Allow", allowed);
        return std::nullopt;
    }
    if (http.method == "OPTIONS") {
        response.status = 204;
        response.add_header("Allow", allowed);
        add_preflight_headers(http, api.origins, allowed, response);
        return GrpcCode::ok;
    }
    const bool is_allowed = method != nullptr ? http.method == "POST" || (http.upgrade_websocket &&
                                                                          method->open != nullptr)
                                              : http.method == "GET" || http.method == "HEAD";
    if (!is_allowed) {
        const GrpcCode code = fail({GrpcCode::unimplemented, "Method Not Allowed"});
        response.status = 405;
        response.add_header("Allow", allowed);
        return code;
    }
    if (method != nullptr && !origin_allowed(http, api.origins)) {
        return fail({GrpcCode::permission_denied,
                     "Web pages of other origins can't use the etcd API; allow an origin with "
                     "--allowed-origin."});
    }
    return std::nullopt;
}

}  // namespace

const Method* route_json(const HttpRequest& http, Context& context) {
    const std::string_view path = split_target(http.target).first;
    const Method* const method = find_json_method(path);
    context.method = method_name(http.method);
    context.route = method != nullptr      ? method->grpc_path
                    : path == version_path ? version_path
                    : is_probe_path(path)  ? health_path
                                           : no_route;
    const RequestTrace trace = trace_of(http);
    context.request_id = trace.request_id;
    context.trace_id = trace.trace_id;
    return method;
}

// For etcd's gateway, 0 means no timeout.
std::optional<std::chrono::nanoseconds> json_timeout_of(const HttpRequest& http) {
    const auto timeout = parse_timeout(http.header("Grpc-Timeout"));
    return timeout && timeout->count() > 0 ? timeout : std::nullopt;
}

Awaitable<std::optional<GrpcCode>> answer_without_method(GatewayState& gateway,
                                                         const HttpRequest& http,
                                                         const Method* method, Context& context,
                                                         HttpResponse& response) {
    Service& service = *gateway.service;
    const std::optional<GrpcCode> code =
        check_json_destination(gateway.options.api, http, method, context.route, response);
    if (code == GrpcCode::permission_denied) {  // refused with or without its line
        std::ignore = co_await service.settle(context, {}, end_of(Reason::not_permitted), false);
    }
    if (code || method != nullptr) {
        co_return code;
    }
    if (context.route == version_path) {
        append_all(response.body, R"({"etcdserver":")", server_version, R"(","etcdcluster":")",
                   cluster_version, R"(","storage":")", cluster_version, R"("})");
    } else {
        // After its deadline, a probe still gets an answer.
        std::ignore = apply_deadline(deadline_after(json_timeout_of(http)), service, context);
        const auto report =
            split_target(http.target).first == health_path ? report_health : report_checks;
        co_await report({service, context}, http.target, response);
    }
    co_return GrpcCode::ok;
}

Awaitable<JsonRequests> convert_requests(Service& service, const Method& method,
                                         std::string_view body) {
    // Each request of a stream has the cost of a conversion, however small it is.
    const std::size_t small_bytes_max = small_conversion_bytes_max / (method.open ? 64 : 1);
    JsonRequests requests = co_await service.worker().run(
        body.size() > small_bytes_max, [&] { return parse_json_requests(method, body); });
    const std::size_t bytes_max = request_bytes_max(service.options());
    if (std::ranges::any_of(requests.messages, [bytes_max](const std::string& message) {
            return message.size() > bytes_max;
        })) {
        co_return JsonRequests{request_too_large_status()};
    }
    co_return requests;
}

Awaitable<Reply> convert_response(Service& service, const Method& method, std::string_view message,
                                  PiecePlace place) {
    const bool fits = json_factor * message.size() <= 2 * service.pool().limits().bytes_max;
    return service.worker().run(
        message.size() > small_conversion_bytes_max, [&method, message, place, fits] {
            return fits ? format_json_response(method, message, place)
                        : Reply{status_for({.refusal = fsm::Refusal::result_too_large})};
        });
}

void set_json_error(const Status& status, HttpResponse& response) {
    response.status = http_status_of(status.code);
    response.body = format_json_error(status);
}

}  // namespace cairn::server::etcd
