#include "server/gateway/request_log.h"

#include <string>
#include <string_view>

#include <spdlog/spdlog.h>

#include "server/base/printable.h"

namespace cairn::server {
namespace {

void count_problem(GatewayState& gateway, const HttpResponse& response) {
    if (response.problem) {
        gateway.statistics->count_problem(response.problem->code);
    }
}

}  // namespace

void log_request(Connection& connection, const ApiRequest& request, std::int64_t duration_ns,
                 HttpResponse& response) {
    GatewayState& gateway = connection.gateway();
    const Context& context = request.context;
    const HttpRequest& http = request.http;
    gateway.statistics->count_request(context.route, http.method, response.status, duration_ns);
    count_problem(gateway, response);
    // Changes of the cluster are always logged. A backup is confirmed every few seconds.
    const bool is_administration = request.is_write && context.route.starts_with("/v1/cluster/") &&
                                   context.route != "/v1/cluster/backup/confirm" &&
                                   context.caller.is_admitted();
    if (context.request_id.empty() && !gateway.options.access_log && !is_administration) {
        return;
    }
    const std::string id =
        context.request_id.empty() ? gateway.request_ids.next() : context.request_id;
    response.add_header("X-Request-Id", id);
    if (is_administration) {
        spdlog::info("{} {} from {}: {} request_id={}{}{}", http.method, in_quotes(http.target),
                     connection.remote_text(), response.status, id,
                     context.trace_id.empty() ? "" : " trace_id=", context.trace_id);
    }
    if (gateway.options.access_log) {
        const std::uint64_t bytes =
            response.download ? response.download->bytes : response.body.size();
        write_access_line(connection,
                          {.method = http.method,
                           .target = http.target,
                           .route = context.route,
                           .bytes = http.method == "HEAD" ? 0 : bytes,
                           .duration_ns = duration_ns,
                           .index = context.receipt.served ? context.receipt.served->index : 0,
                           .request_id = id,
                           .trace_id = context.trace_id},
                          response.status, context.caller);
    }
}

void log_refusal(Connection& connection, HttpResponse& response) {
    GatewayState& gateway = connection.gateway();
    gateway.statistics->count_request(no_route, other_method, response.status, 0);
    count_problem(gateway, response);
    if (gateway.options.access_log) {
        const std::string id = gateway.request_ids.next();
        response.add_header("X-Request-Id", id);
        write_access_line(connection,
                          {.route = no_route, .bytes = response.body.size(), .request_id = id},
                          response.status);
    }
}

}  // namespace cairn::server
