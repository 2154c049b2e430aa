// `cairn upgrade`.
#include <spdlog/fmt/fmt.h>

#include "server/client/api/cluster_requests.h"
#include "server/client/commands/command.h"

namespace cairn::client {
namespace {

class FinishUpgradeCommand final : public RequestCommand<RaiseClusterVersion> {
    int run(Session& session) override {
        const auto raised = call(session.endpoints, request_);
        return report_response(
            session, raised.asked,
            fmt::format("the cluster version is {} {}\n", raised->is_changed ? "now" : "already",
                        raised->version));
    }
};

}  // namespace

void add_upgrade_commands(CommandSet& commands) {
    CLI::App& upgrade = commands.add_parent("Cluster", "upgrade", "Finish an upgrade");
    commands.add<FinishUpgradeCommand>(upgrade, "finish",
                                       "Raise the cluster version now; then you can't go back");
}

}  // namespace cairn::client
