// Keeps the configuration and the transport in step about the members: records their data
// directories and new addresses, readmits those that repaired their disk, and learns when this node
// is a member no more.
//
// Owned by the node, on the Raft thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "fsm/types.h"
#include "raft/core/node.h"
#include "raft/core/transport.h"
#include "server/lifecycle/evidence.h"

namespace cairn::server {

struct MemberRecordOptions {
    using Members = std::vector<std::pair<raft::NodeId, std::string>>;  // with Raft addresses

    std::uint64_t disk_id = 0;  // of this node's data directory; 0: not recorded (tests)
    std::string raft_address;   // that other nodes connect to
    std::uint64_t rejoins = 0;  // raft::Identity::rejoins
    // The time between checks for new data directories and addresses.
    std::int64_t check_interval_ns = 50'000'000;
    // This callback gets every committed list of members.
    std::function<void(const Members&)> on_members = [](const Members&) {};
    // This callback runs once, and must not destroy the node.
    std::function<void(const Retirement&)> on_retired = [](const Retirement&) {};
};

// Whether other nodes could connect to `address`.
bool is_reachable_address(const std::string& address);
// Whether the configuration is committed, and no change is halfway.
bool has_settled_members(const raft::Core& core);

class MemberRecords {
 public:
    MemberRecords(raft::Node& node, raft::Transport& transport, MemberRecordOptions options)
        : node_(node), transport_(transport), options_(std::move(options)) {}

    void turn(std::int64_t now_ns, fsm::Version version);
    // The current or committed configuration changed, or the leader.
    void on_change() { has_changed_ = true; }

    // See raft::TransportReceiver.
    void on_disk_replaced(raft::NodeId peer, std::uint64_t disk_id);
    void on_removed(raft::NodeId by, bool is_replaced);
    raft::DiskRecord disk_record() const;
    bool continues(const raft::LogPosition& committed) const;

 private:
    void readmit_members(std::int64_t now_ns);
    void record_members(std::int64_t now_ns);
    void update_transport();

    raft::Node& node_;
    raft::Transport& transport_;
    const MemberRecordOptions options_;
    std::map<raft::NodeId, std::uint64_t> replaced_disks_;
    std::optional<Retirement> retirement_;
    fsm::Version version_ = 0;
    std::int64_t checked_ns_ = 0;
    bool has_changed_ = true;
    bool has_had_leader_ = false;
    bool has_reported_ = false;  // whether on_retired was called
};

}  // namespace cairn::server
