// `cairn status`.
#include <algorithm>

#include "server/client/api/cluster_requests.h"
#include "server/client/commands/command.h"
#include "server/client/session/members.h"
#include "server/client/terminal/cluster_text.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/status_problems.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

class StatusCommand final : public RequestCommand<GetCluster> {
    void add_flags(CLI::App& app) override {
        app.add_flag("--check", checks_, "Exit with 1 if a problem needs an operator");
    }

    int run(Session& session) override {
        const auto cluster = call_or_throw(session, request_);
        const Json stores = stores_for_status(cluster.asked, session.endpoints);
        const auto has_leader = [](const Json& store) { return number_of(store, "leader") != 0; };
        const bool is_available =
            has_leader(cluster->all) && std::all_of(stores.begin(), stores.end(), has_leader);
        const auto with_stores = [&stores](Json view) {
            if (!stores.is_null()) {
                view["stores"] = stores;
            }
            return view;
        };
        const Json view =
            with_stores(session.json && !checks_ ? cluster->all : complete_view(session, cluster));
        const bool fails_check = checks_ && needs_action(view, session.json);
        return printed(
            session.json ? json_line(with_stores(cluster->all).dump()) : status_text(view),
            !is_available ? exit_unavailable
            : fails_check ? exit_refused
                          : exit_done);
    }

    // The JSON is only one node's view, so the reasons then go to standard error.
    static bool needs_action(const Json& view, bool is_json) {
        bool has_any = false;
        for (const StatusProblem& problem : status_problems(view)) {
            has_any = has_any || problem.needs_action;
            if (is_json && problem.needs_action) {
                complain(problem.text);
            }
        }
        return has_any;
    }

    bool checks_ = false;
};

}  // namespace

void add_status_commands(CommandSet& commands) {
    commands.add<StatusCommand>("Cluster", "status",
                                "Show the leader, and the state and problems of each member");
}

}  // namespace cairn::client
