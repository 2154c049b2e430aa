// A process, at first with --rejoin and --wait-for-init. It carries out the steps of the real
// server::Lifecycle, as server/program/cluster_search.h does, and runs a SimNode while it is a
// member.
//
// Probes and requests for admission take time, fail where the network is cut, and now and then
// find no address for a name.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "server/lifecycle/lifecycle.h"
#include "tests/sim/node.h"

namespace cairn::sim {

class Pod;
using Pods = std::map<raft::NodeId, std::unique_ptr<Pod>>;

class Pod final : public Host, public BatchListener {
 public:
    // The initial members are 1 to `initial_count`. --join leads to any running member.
    Pod(const Surroundings& world, Pods& pods, raft::NodeId id, raft::NodeId initial_count);

    void start(const std::optional<server::Retirement>& retirement = {});
    void kill();
    // These kill it, too.
    void wipe();
    void put_back(const SimNode::DirectoryCopy& copy);
    // Often. It notices that the node has retired.
    void watch();
    // Sets or removes --rejoin, --wait-for-init and --join, from the next start on.
    void set_rejoin(bool rejoins);
    void request_init() { inbox_.is_init_requested = true; }

    SimNode& node() { return node_; }
    bool is_waiting() const { return life_ && life_->phase() != server::NodePhase::member; }
    const server::LifeSettings& settings() const { return settings_; }
    std::string status() const { return is_waiting() ? life_->presence().status : ""; }
    // Gets the disk id before that directory is set aside.
    std::function<void(std::uint64_t)> on_set_aside;

    // Host, while it waits.
    void on_dialled(ConnectionId /*connection*/) override {}
    void on_bytes(ConnectionId connection, const std::string& bytes) override;
    void on_writable(ConnectionId /*connection*/) override {}
    void on_closed(ConnectionId connection) override { handshakes_.erase(connection); }
    void on_batch(raft::NodeId, const std::shared_ptr<const server::EventBatch>&) override {}
    void on_down(raft::NodeId) override {}

 private:
    void after(std::int64_t ns, std::function<void()> action);
    void take(const server::LifeStep& step);
    void check_settings(const raft::Identity& identity, const raft::Configuration& newest);
    void survey();
    void apply(raft::NodeId member);
    // Null if the lookup fails or the network is cut.
    Pod* reach(raft::NodeId id);

    Surroundings world_;
    Pods& pods_;
    Random random_;
    server::LifeSettings settings_;
    SimNode node_;
    bool has_data_ = false;
    std::unique_ptr<server::Lifecycle> life_;  // null: it is down
    server::Inbox inbox_;
    std::map<ConnectionId, raft::HandshakeBuffer> handshakes_;  // those that are incomplete
    raft::NodeId joined_through_ = 0;                           // where --join led last
    std::uint64_t step_ = 0;  // what was scheduled in an earlier one is dropped
};

}  // namespace cairn::sim
