#include "server/client/session/cluster_creation.h"

#include <utility>

#include "server/base/printable.h"
#include "server/client/api/json.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

Asked send_to_node(Session& session, const server::Endpoint& node, const char* method,
                   const char* target, Endpoints::Clock::time_point end_at) {
    server::HttpReply reply =
        session.endpoints.client().ask(node, {.method = method, .target = target},
                                       {.timeout = session.endpoints.attempt(), .end_at = end_at});
    Verdict verdict = judge(reply, Repeat::harmless, false);
    return {std::move(reply), std::move(verdict), node};
}

// Whether the only obstacle of a waiting node is that it can't reach this one.
bool misses_only_node(const Json& response, std::uint64_t id) {
    return member_of(response, "awaited_nodes") == Json::array({id});
}

void add_to_survey(const Asked& asked, std::uint64_t stopped_id, NodeSurvey& survey) {
    const Json json = parse_json(asked.reply.body);
    const Json& initial_members = member_of(json, "initial_members");
    const bool is_waiting = initial_members.is_array() && member_of(json, "detail").is_string();
    const std::string state = string_of(json, "state");
    survey.has_response = survey.has_response || !asked.reply.node.empty();
    if (asked.reply.status == 401 || asked.reply.status == 403) {
        survey.refusal = asked;
    } else if (asked.reply.status == 421) {
        survey.obstacle = asked.endpoint.text() + ": " + asked.verdict.reason;
    } else if (asked.reply.node.empty()) {
        survey.obstacle =
            asked.endpoint.text() + ": " +
            (asked.reply.failure.empty() ? "no Cairn node responds" : asked.reply.failure);
    } else if (is_waiting ? state == "exists" : number_of(json, "term") != 0) {
        survey.has_cluster = true;
        survey.has_leader = number_of(json, "leader") != 0;
        survey.cluster_id = string_of(json, "cluster_id");
    } else if (!is_waiting) {
        survey.undecided.push_back(asked);
    } else if (state != "empty" && !misses_only_node(json, stopped_id)) {
        survey.obstacle = asked.endpoint.text() + " can't create the cluster. " +
                          server::printable(string_of(json, "detail"));
    } else if (!survey.creator && !initial_members.empty()) {
        survey.creator = asked.endpoint;
        for (const Json& id : initial_members) {
            survey.initial_members.insert(id.is_number() ? id.dump() : "");
        }
    }
}

std::optional<std::string> why_nodes_are_unready(Session& session,
                                                 Endpoints::Clock::time_point end_at) {
    for (const server::Endpoint& node : session.connection.endpoints) {
        if (const Asked asked = send_to_node(session, node, "GET", "/readyz", end_at);
            asked.reply.status != 200) {
            return node.text() + ": " + asked.verdict.reason;
        }
    }
    return std::nullopt;
}

}  // namespace

NodeSurvey survey_nodes(Session& session, const std::vector<server::Endpoint>& nodes,
                        std::uint64_t stopped_id, Endpoints::Clock::time_point end_at) {
    NodeSurvey survey;
    for (const server::Endpoint& node : nodes) {
        Asked asked = send_to_node(session, node, "GET", "/v1/cluster/init", end_at);
        if (asked.reply.status == 404) {  // only a waiting node has that route
            asked = send_to_node(session, node, "GET", "/v1/cluster", end_at);
        }
        add_to_survey(asked, stopped_id, survey);
        if (survey.has_cluster || survey.refusal) {
            return survey;
        }
    }
    for (const Asked& asked : survey.undecided) {
        // Such a node could finish an interrupted `cairn init`, but not join a restored cluster.
        if (!survey.obstacle &&
            (stopped_id != 0 || !survey.initial_members.contains(asked.reply.node))) {
            survey.obstacle = asked.endpoint.text() +
                              " doesn't wait for cairn init, and has no leader. Name all "
                              "initial members in --endpoint.";
        }
    }
    if (!survey.obstacle && !survey.creator && !nodes.empty()) {
        survey.obstacle = "None of these nodes has --initial-cluster.";
    }
    return survey;
}

int create_cluster(Session& session, std::function<server::Expected<>()> precondition) {
    const auto end_at = Endpoints::Clock::now() + session.connection.timeout;
    bool has_requested = false;
    std::optional<std::string> obstacle;
    while (Endpoints::Clock::now() < end_at) {
        const NodeSurvey survey = survey_nodes(session, session.connection.endpoints, 0, end_at);
        if (survey.refusal) {
            return fail(session, *survey.refusal,
                        survey.refusal->endpoint.text() + ": " + survey.refusal->verdict.reason);
        }
        if (survey.has_cluster && !has_requested) {
            return printed(session.json ? "{\"created\":false}\n"
                                        : "a cluster already exists; nothing was changed\n");
        }
        const std::optional<std::string> found =
            survey.has_cluster ? why_nodes_are_unready(session, end_at) : survey.obstacle;
        if (!found && survey.has_cluster) {
            return printed(session.json ? "{\"created\":true}\n" : "created the cluster\n");
        }
        if (!found && precondition) {  // this can take long, so another survey follows
            if (const server::Expected<> met = std::exchange(precondition, {})(); !met) {
                throw Failure(met.error().text);
            }
        } else if (!found && survey.creator) {
            const Asked asked =
                send_to_node(session, *survey.creator, "POST", "/v1/cluster/init", end_at);
            has_requested = has_requested || asked.reply.may_have_arrived;
        }
        // Requests fail at the deadline, and that error must not replace the real obstacle.
        obstacle = !obstacle || Endpoints::Clock::now() < end_at ? found : obstacle;
        session.endpoints.pause(std::chrono::milliseconds(100));
    }
    complain((has_requested ? "the new cluster is not ready yet; run the command again. "
                            : "nothing was changed. ") +
             obstacle.value_or(""));
    return has_requested ? exit_unknown : exit_unavailable;
}

}  // namespace cairn::client
