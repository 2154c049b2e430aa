#include "server/client/backup/confirmation.h"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <optional>
#include <ranges>

#include "server/base/clock.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/client/api/encoding.h"
#include "server/client/terminal/output.h"

namespace cairn::client {

std::optional<std::string> confirm_backups(const SavedTimes& saved, const Endpoints& endpoints) {
    Endpoints nodes = endpoints.copy(std::chrono::seconds(3), {});
    Asked asked;
    for (std::size_t tried = 0; tried < nodes.size(); ++tried) {
        Json ages_ms = Json::object();
        for (const auto& [founding_id, steady_ns] : saved) {
            ages_ms[server::hexadecimal(founding_id)] =
                (server::system_clock().steady_ns() - steady_ns) / server::ns_per_ms;
        }
        server::HttpQuestion request =
            json_request("POST", "/v1/cluster/backup/confirm", {{"ages_ms", ages_ms}});
        // It is sent only once, because a retry would make the backups look newer than they are.
        asked = nodes.ask([&] { return request; }, Repeat::harmless, {},
                          [](const Asked& /*asked*/) { return true; });
        if (asked.verdict.exit_status == exit_done) {
            return std::nullopt;
        }
        nodes.next(asked);
    }
    return "warning: the backup is saved, but the cluster can't record its age: " +
           asked.verdict.reason;
}

std::optional<std::string> write_stamp(const SavedTimes& saved, const std::string& path) {
    if (!std::ofstream(path, std::ios::app)) {
        return "warning: --stamp-file: " + system_error(path);
    }
    const std::chrono::nanoseconds age(server::system_clock().steady_ns() -
                                       std::ranges::min(saved | std::views::values));
    std::error_code error;
    std::filesystem::last_write_time(path, std::chrono::file_clock::now() - age, error);
    if (error) {
        return "warning: --stamp-file: " + path + ": " + error.message();
    }
    return std::nullopt;
}

}  // namespace cairn::client
