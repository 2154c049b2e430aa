// `cairn init`.
#include "server/client/commands/command.h"
#include "server/client/session/cluster_creation.h"

namespace cairn::client {
namespace {

class InitCommand final : public ClusterCommand {
    Traits traits() const override {
        return {.chooses_store = false,
                .timeout = std::chrono::seconds(60),
                .timeout_help = "Time to wait for all nodes [default 60s]"};
    }

    int run(Session& session) override { return create_cluster(session); }
};

}  // namespace

void add_init_commands(CommandSet& commands) {
    commands.add<InitCommand>("Cluster", "init",
                              "Create the cluster of nodes with --wait-for-init");
}

}  // namespace cairn::client
