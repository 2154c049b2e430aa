// Decides when the cluster version may rise beyond fsm::oldest_served_version, which rules out a
// rollback to the earlier release.
//
// Each member counts down its own --upgrade-delay on its steady clock, and reports the remaining
// time to the others. The version may rise only while every member has just reported that nothing
// is left. The count is only in memory, so the files stay readable for the earlier release. So a
// restart begins it again, and a member can't go back unnoticed.
//
// Owned by the node, on the Raft thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "cairn/server/v1/peer.pb.h"
#include "server/node/catalog/catalog_client.h"

namespace cairn::server {

class UpgradeKeeper {
 public:
    UpgradeKeeper(const NodeParts& node, std::int64_t steady_ns)
        : node_(node), tick_ns_(steady_ns) {}

    // Call it about once a second. Returns whether a leader may raise the version now.
    bool tick(std::int64_t steady_ns);
    void on_report(raft::NodeId from, const v1::UpgradeReport& report, std::int64_t steady_ns);
    // Forgets the peer's report, because the peer may have restarted with another release.
    void on_connection_change(raft::NodeId peer) { reports_.erase(peer); }

    // Returns nullopt if the cluster has this program's version.
    std::optional<UpgradeStatus> status(std::int64_t steady_ns) const;
    // Sets the response; see CatalogClient::serve().
    Procedure<bool> run(Asked<FinishUpgrade>& asked);

 private:
    struct DelayReport {
        std::optional<std::int64_t> left_ns;  // nullopt: --upgrade-delay never
        std::int64_t received_ns = 0;
    };

    bool is_finished() const { return node_.metadata.version() >= node_.options.supported_version; }
    // Members count as silent unless they have reported since `steady_ns`.
    UpgradeStatus status_since(std::int64_t steady_ns) const;

    const NodeParts& node_;
    std::int64_t tick_ns_;
    std::optional<std::int64_t> left_ns_ = node_.options.upgrade_delay_ns;
    std::map<raft::NodeId, DelayReport> reports_;
};

}  // namespace cairn::server
