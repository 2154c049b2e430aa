// The route that says who causes the load of this node.

#include <nlohmann/json.hpp>

#include "server/base/duration.h"
#include "server/base/json_members.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"
#include "server/gateway/routes/route.h"

namespace cairn::server {
namespace {

nlohmann::ordered_json client_json(const ClientReport::Client& client, Period now) {
    const Account& account = *client.account;
    const Activity& activity = account.activity;
    using nlohmann::ordered_json;
    return {{"token", client.token_name ? ordered_json(*client.token_name) : ordered_json()},
            {"id", hexadecimal(client.id)},
            {"addresses", activity.addresses()},
            {"connections", account.connections.load()},
            {"watches", account.watches.load()},
            {"memory_bytes", account.bytes()},
            {"reads", activity.reads.sum(now)},
            {"writes", activity.writes.sum(now)},
            {"refused", activity.refused.sum(now)},
            {"bytes_in", activity.bytes_in.sum(now)},
            {"bytes_out", activity.bytes_out.sum(now)},
            {"load", client.load}};
}

nlohmann::ordered_json busy_name_json(const NameFigures& figures) {
    nlohmann::ordered_json json;
    set_bytes_member("name", figures.name, json);
    set_unless_default("truncated", figures.is_truncated, json);
    json["reads"] = figures.reads;
    json["writes"] = figures.writes;
    return json;
}

HttpResponse clients_response(const ClientReport& report, std::uint64_t node) {
    const auto none = nlohmann::ordered_json::array();
    nlohmann::ordered_json json = {
        {"node", node}, {"clients", none}, {"names", none}, {"tokens", none}};
    const auto with_store = [&report](nlohmann::ordered_json row, fsm::StoreId store) {
        if (const auto name = report.store_names.find(store);
            name != report.store_names.end() && name->second != fsm::default_store_name) {
            row["store"] = name->second;
        }
        return row;
    };
    for (const ClientReport::Client& client : report.clients) {
        json["clients"].push_back(
            with_store(client_json(client, report.period), client.account->store));
    }
    for (const NameFigures& figures : report.names) {
        json["names"].push_back(with_store(busy_name_json(figures), figures.store));
    }
    for (const auto& [id, time_s] : report.last_used_s) {
        json["tokens"].push_back(
            {{"id", hexadecimal(id)}, {"last_used", rfc3339_text(time_s * ns_per_s)}});
    }
    return json_response(json);
}

Awaitable<HttpResponse> get_clients(ApiRequest& request) {
    const Result<ClientReport> report = co_await request.service.report_clients(request.context);
    if (!report) {
        co_return report.error();
    }
    constexpr std::size_t few_entries_max = 200;  // about a millisecond
    const bool is_large = report->clients.size() + report->last_used_s.size() > few_entries_max;
    const auto format = [&] { return clients_response(*report, request.service.view().node); };
    co_return co_await request.service.worker().run(is_large, format);
}

}  // namespace

std::span<const Route> client_routes() {
    static constexpr Route routes[] = {
        {"/v1/clients", "GET", Input::timeout, get_clients, RouteKind::administration}};
    return routes;
}

}  // namespace cairn::server
