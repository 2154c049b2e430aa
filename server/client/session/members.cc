#include "server/client/session/members.h"

#include <algorithm>
#include <chrono>
#include <future>
#include <optional>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "server/base/endpoint.h"
#include "server/base/parse_result.h"
#include "server/client/session/connection.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

constexpr std::chrono::milliseconds survey_timeout{2'000};

// `member` is from the response of `asked` to GET /v1/cluster. None if it advertises no usable
// address. The token isn't sent without TLS unless the user does so.
std::optional<server::Endpoint> member_address(const Connection& connection, const Json& member,
                                               const server::Endpoint& asked) {
    const server::Expected<server::Endpoint> address =
        server::parse_endpoint(string_of(member, "http"));
    if (!address || address->address.is_wildcard() || (asked.tls && !address->tls)) {
        return std::nullopt;
    }
    if (connection.is_confined() && std::ranges::count(connection.endpoints, *address) == 0) {
        return std::nullopt;
    }
    return *address;
}

NodeFailure node_failure(const server::HttpReply& reply) {
    const Verdict verdict = judge(reply, Repeat::harmless, false);
    if (verdict.exit_status == exit_not_found || is_unexplained_404(reply)) {
        return {"it is too old to report its clients; upgrade it", exit_refused};
    }
    return verdict.exit_status == exit_done ? NodeFailure{"something else responds at its address"}
                                            : NodeFailure{verdict.reason, verdict.exit_status};
}

// Sends GET `target` to all members of `cluster` at once. It also tries the user's endpoints,
// because the addresses that members advertise may be of another network. A valid response has
// "node" and the array `list`.
MemberReports survey_members(Session& session, const Json& cluster, const server::Endpoint& first,
                             const char* target, const char* list,
                             std::chrono::milliseconds timeout) {
    const server::HttpPatience patience{.timeout = timeout,
                                        .answer_bytes_max = std::size_t{16} << 20U};
    std::map<std::string, std::shared_future<server::HttpReply>> replies;  // by address
    const auto ask = [&](const server::Endpoint& address) {
        std::shared_future<server::HttpReply>& reply = replies[address.text()];
        if (!reply.valid()) {
            reply = std::async(std::launch::async, [client = session.endpoints.client(), address,
                                                    target, patience]() mutable {
                return client.ask(address, {.target = target}, patience);
            });
        }
        return reply;
    };
    std::map<std::uint64_t, std::shared_future<server::HttpReply>> by_member;
    for (const Json& member : member_of(cluster, "members")) {
        std::shared_future<server::HttpReply>& reply = by_member[number_of(member, "id")];
        if (const auto address = member_address(session.connection, member, first)) {
            reply = ask(*address);
        }
    }
    by_member[number_of(cluster, "node")] = ask(first);
    std::ranges::for_each(session.connection.endpoints, ask);

    MemberReports survey;
    for (const auto& [address, reply] : replies) {
        Json report = parse_json(reply.get().body);
        const std::uint64_t node = number_of(report, "node");
        if (by_member.contains(node) && member_of(report, list).is_array()) {
            survey.reports[node] = std::move(report);
        }
    }
    for (const auto& [node, reply] : by_member) {
        if (!survey.reports.contains(node)) {
            survey.failures[node] =
                reply.valid() ? node_failure(reply.get())
                : session.connection.is_confined()
                    ? NodeFailure{"it is not an endpoint of the context", exit_usage}
                    : NodeFailure{"it has no usable address; add it to --endpoint"};
        }
    }
    return survey;
}

bool shows_as_learner(const Json& report, std::uint64_t id) {
    return std::ranges::any_of(member_of(report, "members"), [id](const Json& member) {
        return number_of(member, "id") == id && string_of(member, "role") == "learner";
    });
}

// A learner may lack a store, even while it leads the cluster, and then presumes that the cluster's
// voters vote there. The voters know better, and so does each member about itself.
void correct_roles(const MemberReports& survey, Json& view) {
    if (!shows_as_learner(view, number_of(view, "node"))) {
        return;
    }
    for (Json& member : view["members"]) {
        const std::uint64_t id = number_of(member, "id");
        for (const auto& [node, report] : survey.reports) {
            if (shows_as_learner(report, id) && (node == id || !shows_as_learner(report, node))) {
                member["role"] = "learner";
            }
        }
    }
}

}  // namespace

MemberReports survey_clients(Session& session, const Response<ClusterView>& cluster) {
    const Connection& connection = session.connection;
    return survey_members(session, cluster->all, cluster.asked.endpoint, "/v1/clients", "clients",
                          connection.has_timeout ? connection.timeout : survey_timeout);
}

Json complete_view(Session& session, const Response<ClusterView>& cluster) {
    Json reachable = cluster->all;
    for (Json& member : reachable["members"]) {
        if (string_of(member, "state") == "unreachable") {
            member.erase("http");
        }
    }
    MemberReports survey =
        survey_members(session, reachable, cluster.asked.endpoint, "/v1/cluster", "members",
                       std::min(session.endpoints.attempt(), survey_timeout));
    // An endpoint of another cluster can have the same node id.
    std::erase_if(survey.reports, [&](const auto& report) {
        return member_of(report.second, "cluster_id") != member_of(cluster->all, "cluster_id");
    });
    survey.reports[cluster->node] = cluster->all;
    const auto leader = survey.reports.find(number_of(cluster->all, "leader"));
    Json view = leader != survey.reports.end() ? leader->second : cluster->all;
    correct_roles(survey, view);
    for (Json& member : view["members"]) {
        const std::uint64_t id = number_of(member, "id");
        if (const NodeFailure& failure = survey.failures[id]; failure.exit_status == exit_usage) {
            complain(fmt::format("can't check node {}: {}", id, failure.reason));
        }
        const Json& own = survey.reports[id];
        member["version"] = string_of(own, "version");
        member["ready"] = member_of(own, "ready") == true;
        member["not_ready_reason"] = string_of(own, "not_ready_reason");
        member["short_histories"] = number_of(own, "short_histories");
        member["only_in_memory"] = member_of(own, "only_in_memory") == true;
        for (const Json& self : member_of(own, "members")) {
            if (number_of(self, "id") == id && self.contains("catching_up")) {
                member["catching_up"] = self["catching_up"];
            }
        }
    }
    return view;
}

Json stores_for_status(const Asked& cluster, Endpoints& endpoints) {
    if (!cluster.reply.has_stores || parse_json(cluster.reply.body).contains("store")) {
        return nullptr;
    }
    const auto list = call(endpoints, ListStores{{"local"}});
    if (!list && list.asked.reply.status != 403) {
        complain("can't list the stores: " + list.asked.verdict.reason);
    }
    return list && list->stores.size() > 1 ? list->stores : Json();
}

}  // namespace cairn::client
