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
    return verdict.exit_status == exit_done
               ? NodeFailure{"something else responds at its address"}
               : NodeFailure{verdict.reason, verdict.exit_status, reply.failure.empty()};
}

// Whether both responses have this id, and differ in it.
bool differs_in(const char* id, const Json& report, const Json& cluster) {
    return report.contains(id) && cluster.contains(id) && report[id] != cluster[id];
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
        if (!member_of(report, list).is_array()) {
            if (std::ranges::count(session.connection.endpoints, address, &server::Endpoint::text) >
                0) {
                survey.failed_endpoints[address] = node_failure(reply.get());
            }
            continue;
        }
        // A node of another cluster can have a member's id. With the same cluster id, it is that
        // member, and says itself why it stays away.
        const bool is_foreign = differs_in("cluster_id", report, cluster);
        if (is_foreign || differs_in("founding_id", report, cluster)) {
            survey.other_clusters[address] = report;
        }
        if (by_member.contains(node) && !is_foreign) {
            survey.reports[node] = std::move(report);
        }
    }
    for (const auto& [node, reply] : by_member) {
        if (!survey.reports.contains(node)) {
            survey.failures[node] =
                reply.valid() ? node_failure(reply.get())
                : session.connection.is_login && session.connection.context.empty()
                    ? NodeFailure{"it is not an endpoint of the sign-in", exit_usage}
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

// `own` is the member's response to GET /v1/cluster, or null.
void add_own_view(const Json& own, Json& member) {
    member["version"] = string_of(own, "version");
    member["ready"] = member_of(own, "ready") == true;
    // The connections of a frozen node stay open for a while.
    member["silent"] =
        own.is_null() &&
        (string_of(member, "state") == "unreachable" ||
         (member_of(member, "hears") == false && member.contains("last_contact_ms")));
    for (const char* const field :
         {"problems", "not_ready_reason", "short_histories", "only_in_memory"}) {
        if (own.contains(field)) {
            member[field] = own[field];
        }
    }
    for (const Json& self : member_of(own, "members")) {
        if (number_of(self, "id") == number_of(member, "id") && self.contains("catching_up")) {
            member["catching_up"] = self["catching_up"];
        }
    }
}

void add_other_endpoints(const MemberReports& survey, Json& view) {
    for (const auto& [address, report] : survey.other_clusters) {
        view["other_clusters"].push_back({{"endpoint", address},
                                          {"cluster_id", string_of(report, "cluster_id")},
                                          {"founding_id", string_of(report, "founding_id")}});
    }
    for (const auto& [address, failure] : survey.failed_endpoints) {
        view["failed_endpoints"].push_back({{"endpoint", address}, {"reason", failure.reason}});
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
    survey.reports[cluster->node] = cluster->all;
    const auto leader = survey.reports.find(number_of(cluster->all, "leader"));
    Json view = leader != survey.reports.end() ? leader->second : cluster->all;
    correct_roles(survey, view);
    for (Json& member : view["members"]) {
        const std::uint64_t id = number_of(member, "id");
        add_own_view(survey.reports[id], member);
        if (member["silent"] == true) {
            // One line says enough about a node that is down, unless its address has more to say.
            const auto failed = survey.failed_endpoints.find(string_of(member, "http"));
            if (failed != survey.failed_endpoints.end() && !failed->second.has_responded) {
                survey.failed_endpoints.erase(failed);
            }
        } else if (const NodeFailure& failure = survey.failures[id];
                   failure.exit_status == exit_usage) {
            complain(fmt::format("can't check node {}: {}", id, failure.reason));
        }
    }
    add_other_endpoints(survey, view);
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
