// POST /v1/undo, /v1/revert, /v1/copy, /v1/rename and /v1/sync: changes that the node plans itself.
#include <algorithm>
#include <string>
#include <utility>

#include "server/base/clock.h"
#include "server/gateway/formats/plan_json.h"
#include "server/gateway/routes/route.h"

namespace cairn::server {
namespace {

HttpResponse conflicts_response(const plan::PlanResult& result) {
    const plan::Item& first =
        *std::ranges::find(result.items, plan::Item::Kind::conflict, &plan::Item::kind);
    const std::string way =
        first.reason == plan::Item::Reason::exists
            ? R"(To replace such values, add "overwrite":true. To leave them out, add )"
            : "To leave such values out, add ";
    const std::string advice =
        first.reason == plan::Item::Reason::only_copy
            ? "Writes from before cluster version 26 don't record moves. List the other names "
              "in \"names\", and change this one yourself."
            : way + R"("skip_conflicts":true.)";
    HttpProblem problem(Problem{
        Reason::conflicting_changes,
        "Nothing was changed, because " + shown(first.name) + ' ' + first.detail + ". " + advice});
    problem.more_members.reserve(result.response_bytes);
    append_conflicts_member(result, false, problem.more_members);
    return problem;
}

// For the audit log of a request that writes nothing.
std::string main_name_of(const plan::Request& request) {
    if (const auto* const revert = std::get_if<plan::Revert>(&request.action)) {
        return revert->name.value_or(revert->prefix.value_or(""));
    }
    if (const auto* const sync = std::get_if<plan::Sync>(&request.action)) {
        return sync->prefix;
    }
    const auto* const undo = std::get_if<plan::Undo>(&request.action);
    if (undo == nullptr) {
        return std::get<plan::Copy>(request.action).to;
    }
    return undo->ranges.empty() ? "" : std::to_string(undo->ranges.front().first);
}

Awaitable<HttpResponse> serve_plan(ApiRequest& request, PlanAction action) {
    Result<plan::PlanCall> call = co_await request.parse([action](const ApiRequest& parsed) {
        return parse_plan_json(action, parsed.http.body, system_clock().utc_ns());
    });
    if (!call) {
        co_return call.error();
    }
    const bool is_dry_run = call->is_dry_run;
    request.is_write = !is_dry_run;
    request.name = main_name_of(call->request);
    call->guard.idempotency_key = request.idempotency_key;
    const Result<plan::PlanResult> result =
        co_await plan::call_plan(request.service, request.context, std::move(*call));
    if (!result) {
        co_return result.error();
    }
    co_return co_await request.service.worker().run(true, [&] {
        if (result->has_conflicts && !is_dry_run) {
            return conflicts_response(*result);
        }
        HttpResponse response;
        response.body.reserve(result->response_bytes);
        append_plan_json(*result, is_dry_run, response.body);
        return response;
    });
}

template <PlanAction action>
Awaitable<HttpResponse> post_plan(ApiRequest& request) {
    return serve_plan(request, action);
}

constexpr Route plan_route(std::string_view path, Awaitable<HttpResponse> (*handle)(ApiRequest&)) {
    return {.path = path,
            .methods = "POST",
            .inputs = Input::write | Input::json_body,
            .handle = handle,
            .watches_client = true};
}

}  // namespace

std::span<const Route> plan_routes() {
    static constexpr Route routes[] = {
        plan_route("/v1/undo", post_plan<PlanAction::undo>),
        plan_route("/v1/revert", post_plan<PlanAction::revert>),
        plan_route("/v1/copy", post_plan<PlanAction::copy>),
        plan_route("/v1/rename", post_plan<PlanAction::rename>),
        plan_route("/v1/sync", post_plan<PlanAction::sync>),
    };
    return routes;
}

}  // namespace cairn::server
