#include "server/client/backup/confirmation.h"

#include <chrono>

#include "server/base/clock.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/api/reason.h"

namespace cairn::client {

std::string confirm_backups(const SavedTimes& saved, const Endpoints& endpoints) {
    Endpoints nodes = endpoints.copy(std::chrono::seconds(3), {});
    Asked asked;
    for (std::size_t tried = 0; tried < nodes.size(); ++tried) {
        ConfirmBackups request;
        for (const auto& [founding_id, steady_ns] : saved) {
            request.ages_ms[server::hexadecimal(founding_id)] =
                (server::system_clock().steady_ns() - steady_ns) / server::ns_per_ms;
        }
        asked = nodes.ask(request.http(), Repeat::harmless, {},
                          [](const Asked& /*asked*/) { return true; });
        if (asked.verdict.exit_status == exit_done || asked.reply.status == 404 ||
            problem_reason(asked.reply) == Reason::cluster_too_old) {
            return {};
        }
        nodes.next(asked);
    }
    return "warning: the backup is saved, but the cluster can't record its age: " +
           asked.verdict.reason;
}

}  // namespace cairn::client
