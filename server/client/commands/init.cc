// `cairn init`.
#include <algorithm>
#include <set>

#include <nlohmann/json.hpp>

#include "server/base/printable.h"
#include "server/client/commands/command.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

// The responses of all endpoints in one round.
struct InitRound {
    bool has_cluster = false;
    std::optional<Asked> refusal;  // a 401 or 403 response, which a retry can't fix
    std::string obstacle;
    std::optional<server::Endpoint> creator;  // a waiting node that knows the initial members
    std::set<std::string> initial_members;
    // Running nodes that have reported no cluster. `creator` checks those that are initial members.
    std::vector<Asked> undecided;
};

class InitCommand final : public ClusterCommand {
    Traits traits() const override {
        return {.chooses_store = false,
                .timeout = std::chrono::seconds(60),
                .timeout_help = "Time to wait for all nodes [default 60s]"};
    }

    int run(Session& session) override {
        end_at_ = Endpoints::Clock::now() + session.connection.timeout;
        bool has_requested = false;
        std::string obstacle;
        while (Endpoints::Clock::now() < end_at_) {
            const InitRound round = survey(session);
            if (round.refusal) {
                return fail(session, *round.refusal,
                            round.refusal->endpoint.text() + ": " + round.refusal->verdict.reason);
            }
            if (round.has_cluster && !has_requested) {
                return printed(is_json() ? "{\"created\":false}\n"
                                         : "a cluster already exists; nothing was changed\n");
            }
            const std::string found = round.has_cluster ? why_not_ready(session) : round.obstacle;
            if (found.empty() && round.has_cluster) {
                return printed(is_json() ? "{\"created\":true}\n" : "created the cluster\n");
            }
            if (found.empty() && round.creator) {
                has_requested = ask(session, *round.creator, "POST", "/v1/cluster/init")
                                    .reply.may_have_arrived ||
                                has_requested;
            }
            // Requests fail at the deadline, and that error must not replace the real obstacle.
            obstacle = obstacle.empty() || Endpoints::Clock::now() < end_at_ ? found : obstacle;
            session.endpoints.pause(std::chrono::milliseconds(100));
        }
        complain((has_requested ? "the new cluster is not ready yet; run the command again. "
                                : "nothing was changed. ") +
                 obstacle);
        return has_requested ? exit_unknown : exit_unavailable;
    }

    Asked ask(Session& session, const server::Endpoint& node, const char* method,
              const char* target) const {
        server::HttpReply reply = session.endpoints.client().ask(
            node, {.method = method, .target = target},
            {.timeout = attempt_time(session.connection.timeout, session.endpoints.size()),
             .end_at = end_at_});
        Verdict verdict = judge(reply, Repeat::harmless, false);
        return {std::move(reply), std::move(verdict), node};
    }

    InitRound survey(Session& session) const {
        InitRound round;
        for (const server::Endpoint& node : session.connection.endpoints) {
            Asked asked = ask(session, node, "GET", "/v1/cluster/init");
            if (asked.reply.status == 404) {  // only a waiting node has that route
                asked = ask(session, node, "GET", "/v1/cluster");
            }
            record(asked, round);
            if (round.has_cluster || round.refusal) {
                return round;
            }
        }
        for (const Asked& asked : round.undecided) {
            if (round.obstacle.empty() && !round.initial_members.contains(asked.reply.node)) {
                round.obstacle = asked.endpoint.text() +
                                 " doesn't wait for cairn init, and has no leader. Name all "
                                 "initial members in --endpoint.";
            }
        }
        if (round.obstacle.empty() && !round.creator) {
            round.obstacle = "None of these nodes has --initial-cluster.";
        }
        return round;
    }

    static void record(const Asked& asked, InitRound& round) {
        nlohmann::json json = nlohmann::json::parse(asked.reply.body, nullptr, false);
        json = json.is_object() ? std::move(json) : nlohmann::json();
        const bool is_waiting = json["initial_members"].is_array() && json["detail"].is_string();
        if (asked.reply.status == 401 || asked.reply.status == 403) {
            round.refusal = asked;
        } else if (asked.reply.status == 421) {
            round.obstacle = asked.endpoint.text() + ": " + asked.verdict.reason;
        } else if (asked.reply.node.empty()) {
            round.obstacle =
                asked.endpoint.text() + ": " +
                (asked.reply.failure.empty() ? "no Cairn node responds" : asked.reply.failure);
        } else if (is_waiting ? json["state"] == "exists"
                              : json["term"].is_number() && json["term"] != 0) {
            round.has_cluster = true;
        } else if (!is_waiting) {
            round.undecided.push_back(asked);
        } else if (json["state"] != "empty") {
            round.obstacle = asked.endpoint.text() + " can't create the cluster. " +
                             server::printable(json["detail"].get<std::string>());
        } else if (!round.creator && !json["initial_members"].empty()) {
            round.creator = asked.endpoint;
            for (const nlohmann::json& id : json["initial_members"]) {
                round.initial_members.insert(id.is_number() ? id.dump() : "");
            }
        }
    }

    std::string why_not_ready(Session& session) const {
        for (const server::Endpoint& node : session.connection.endpoints) {
            if (const Asked asked = ask(session, node, "GET", "/readyz");
                asked.reply.status != 200) {
                return node.text() + ": " + asked.verdict.reason;
            }
        }
        return {};
    }

    Endpoints::Clock::time_point end_at_;
};

}  // namespace

void add_init_commands(CommandSet& commands) {
    commands.add<InitCommand>("Cluster", "init",
                              "Create the cluster of nodes with --wait-for-init");
}

}  // namespace cairn::client
