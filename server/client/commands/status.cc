// `cairn status`.
#include <algorithm>

#include "server/client/api/cluster_requests.h"
#include "server/client/commands/command.h"
#include "server/client/session/members.h"
#include "server/client/terminal/cluster_text.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

class StatusCommand final : public RequestCommand<GetCluster> {
    int run(Session& session) override {
        const auto cluster = call_or_throw(session, request_);
        const Json stores = stores_for_status(cluster.asked, session.endpoints);
        const auto has_leader = [](const Json& store) { return number_of(store, "leader") != 0; };
        const bool is_available =
            has_leader(cluster->all) && std::all_of(stores.begin(), stores.end(), has_leader);
        Json view = session.json ? cluster->all : complete_view(session, cluster);
        if (!stores.is_null()) {
            view["stores"] = stores;
        }
        return printed(session.json ? json_line(view.dump()) : status_text(view),
                       is_available ? exit_done : exit_unavailable);
    }
};

}  // namespace

void add_status_commands(CommandSet& commands) {
    commands.add<StatusCommand>("Cluster", "status",
                                "Show the leader and the state of each member");
}

}  // namespace cairn::client
