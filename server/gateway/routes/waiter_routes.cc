// GET /v1/waiters: how many writes wait for each name.
#include <string>
#include <utility>

#include "server/base/append.h"
#include "server/base/json_text.h"
#include "server/gateway/routes/route.h"
#include "server/service/value_calls.h"

namespace cairn::server {
namespace {

Result<ListWaiters> parse_list_waiters(const ApiRequest& request) {
    return ListWaiters{request.parameters.prefix, request.parameters.after};
}

HttpResponse waiters_response(const ApiRequest& /*request*/, const ListWaiters::Answer& found) {
    std::string body = "{\"waiters\":[";
    for (const ListWaiters::Count& count : found.counts) {
        body += body.back() == '[' ? "{" : ",{";
        append_bytes_member("name", count.name, body);
        append_all(body, ",\"count\":", count.waiters, "}");
    }
    body += ']';
    if (found.has_more) {
        body += ',';
        append_bytes_member("next", found.counts.back().name, body);
    }
    return HttpResponse(std::move(body) + '}');
}

}  // namespace

std::span<const Route> waiter_routes() {
    static constexpr Route routes[] = {
        {"/v1/waiters", "GET, HEAD", Input::timeout | Input::prefix_text | Input::only_after_name,
         serve_call<parse_list_waiters, waiters_response>},
    };
    return routes;
}

}  // namespace cairn::server
