// The routes about the past: finding changes, forgetting them, and continuous backups.
#include <string>
#include <utility>

#include <nlohmann/json.hpp>

#include "server/base/append.h"
#include "server/base/clock.h"
#include "server/base/rfc3339.h"
#include "server/connections/http/json_body.h"
#include "server/gateway/formats/value_json.h"
#include "server/gateway/routes/route.h"
#include "server/service/history_calls.h"

namespace cairn::server {
namespace {

HttpResponse changes_response(const ApiRequest& request, const ListChanges::Answer& page) {
    std::string body = "{\"changes\":[";
    for (const fsm::Event& change : page.changes) {
        body += &change == page.changes.data() ? "" : ",";
        append_change_json(change, request.utc_offset_ns(), body);
    }
    body += ']';
    if (page.next) {
        append_all(body, ",\"next\":\"", page.next->format(), "\"");
    }
    if (page.oldest) {
        append_all(body, ",\"oldest\":{\"index\":", page.oldest->place.index);
        if (page.oldest->time_ns != 0) {
            append_all(body, ",\"time\":\"", rfc3339_text(page.oldest->time_ns), "\"");
        }
        body += '}';
    }
    if (page.hidden != 0) {
        append_all(body, ",\"hidden\":", page.hidden);
    }
    return HttpResponse(std::move(body) + "}");
}

Result<FindChanges> parse_changes(const ApiRequest& request) {
    const Parameters& given = request.parameters;
    return FindChanges{given.prefix,
                       {.read = given.read,
                        .since = given.since,
                        .until = given.until,
                        .after = given.cursor,
                        .by = given.by,
                        .limit = given.limit,
                        .keys_only = given.keys_only}};
}

Result<Moment> parse_forget(const ApiRequest& request) {
    const auto [json, fault, id] = parse_json_body(request.http.body);
    if (!fault.empty()) {
        return invalid("The body " + fault + ".");
    }
    std::optional<Moment> moment;
    if (json.is_object() && json.size() == 1 && json.contains("before")) {
        const nlohmann::json& before = json["before"];
        moment = parse_moment(before.is_string()            ? before.get<std::string>()
                              : before.is_number_unsigned() ? before.dump()
                                                            : "",
                              system_clock().utc_ns());
    }
    if (!moment) {
        return invalid(
            "The body must be {\"before\":MOMENT}, with an index, a time such as "
            "\"2026-01-02T15:04:05Z\", or a duration such as \"10m\".");
    }
    return *moment;
}

Awaitable<HttpResponse> post_forget(ApiRequest& request) {
    const Result<Moment> before = co_await request.parse(parse_forget);
    if (!before) {
        co_return before.error();
    }
    Forget forget{before->index};
    if (before->utc_ns && request.context.caller.allows(fsm::Access::admin)) {
        FindChanges find{
            "", {.until = *before, .limit = 1, .keys_only = true, .needs_exact_until = true}};
        const Result<ListChanges::Answer> found = co_await request.call(std::move(find));
        if (!found) {
            Problem problem = found.error();
            problem.outcome = Outcome::not_applied;
            if (problem.reason == Reason::index_too_old) {
                problem.detail +=
                    " Nothing was erased, and snapshots can still have older values. To erase "
                    "them, repeat the request with that index.";
            }
            request.context.receipt.discard_preparation(problem.reason);
            co_return problem;
        }
        forget.index = request.context.receipt.served.value_or(Served()).index;
    }
    const Result<fsm::Index> index = co_await request.call(forget);
    if (!index) {
        co_return index.error();
    }
    co_return HttpResponse("{\"index\":" + std::to_string(*index) + "}");
}

Awaitable<HttpResponse> get_history_part(ApiRequest& request) {
    if (!request.parameters.cursor) {
        co_return invalid("Name the index of your backup: /v1/cluster/history?after=INDEX.");
    }
    Context& context = request.context;
    FollowHistory follow{{*request.parameters.cursor, request.parameters.read},
                         context.following == context.user()};
    Result<ReadHistory::Answer> part = co_await request.call(follow);
    if (!part) {
        co_return part.error();
    }
    context.following = context.user();
    HttpResponse response(std::move(part->message));
    response.content_type = protobuf_type;
    co_return response;
}

}  // namespace

std::span<const Route> history_routes() {
    static constexpr Route routes[] = {
        {"/v1/changes", "GET, HEAD",
         Input::read | Input::prefix_text | Input::changes | Input::limit | Input::after_cursor |
             Input::keys_only,
         serve_call<parse_changes, changes_response>},
        {"/v1/cluster/forget", "POST", Input::timeout | Input::json_body, post_forget,
         RouteKind::cluster},
        {"/v1/cluster/history", "GET", Input::read | Input::after_cursor, get_history_part,
         RouteKind::cluster},
    };
    return routes;
}

}  // namespace cairn::server
