// The HTTP API as a client sees it: the real session, routes and service in front of a MachineNode.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "server/dashboard/dashboard_files.h"
#include "server/observe/gateway_statistics.h"
#include "tests/support/local_connection.h"
#include "tests/unit/server/support/pool_check.h"

namespace cairn::server {

using Headers = std::vector<std::pair<std::string_view, std::string_view>>;

// Requests share a connection until it ends or the options change.
class ApiHarness : public MachineNode {
 public:
    struct Options {
        std::size_t max_value_bytes = std::size_t{1} << 20;
        int default_timeout_ms = 5000;
        bool lease_reads = false;
        std::vector<std::string> allowed_hosts;
        std::vector<std::string> allowed_origins;
        bool operator==(const Options&) const = default;
    };

    // Afterwards `last` is what this request asked of the node, if anything.
    const ReceivedResponse& send(std::string_view method, std::string_view target,
                                 const Headers& headers = {}, std::string_view body = {});
    int status(std::string_view method, std::string_view target, const Headers& headers = {},
               std::string_view body = {}) {
        return send(method, target, headers, body).status;
    }
    // PUT of a text, which must succeed; the index it got.
    fsm::Index put(std::string_view name, std::string_view text);

    // Of the last response.
    nlohmann::json json() const;
    std::string code() const;
    std::string detail() const;
    std::string header(std::string_view name) const { return response.header(name); }
    // Of its connection.
    const GatewayStatistics& statistics() const;

    // The text stored under a name, or "(none)".
    std::string stored(std::string_view name) const;

    Options options;
    std::span<const DashboardFile> dashboard = dashboard_files();  // set before the first request
    std::string host = "localhost:8080";
    bool upgrade_websocket = false;
    ReceivedResponse response;

 private:
    void connect();

    Options connected_with_;
    std::optional<PoolCheck> pool_check_;
    std::unique_ptr<LocalConnection> connection_;
};

}  // namespace cairn::server
