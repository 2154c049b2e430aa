// Adds the metrics of the gateways and the process to those of the node and renders them, so that
// the Raft thread doesn't have to.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <boost/asio/thread_pool.hpp>

#include "raft/peers/tls.h"
#include "server/observe/metrics.h"

namespace cairn::server {

class MetricsThread {
 public:
    ~MetricsThread() { stop(); }

    // Before the first submit().
    void add(std::shared_ptr<const GatewayStatistics> gateway) {
        gateways_.push_back(std::move(gateway));
    }

    // Null: no TLS. Before the first submit(), too.
    void add(std::shared_ptr<const raft::TlsIdentity> identity) {
        if (identity) {
            identities_.push_back(std::move(identity));
        }
    }

    // Always from the same thread. `done` gets the text on the metrics thread. False if too many
    // requests wait.
    bool submit(MetricsBuilder node, std::function<void(std::string)> done);
    // Drops what waits.
    void stop();

 private:
    std::int64_t certificate_expires_s() const;

    GatewayStatisticsList gateways_;
    std::vector<std::shared_ptr<const raft::TlsIdentity>> identities_;
    std::atomic<int> waiting_{0};
    std::optional<boost::asio::thread_pool> thread_;  // started by the first submit()
};

}  // namespace cairn::server
