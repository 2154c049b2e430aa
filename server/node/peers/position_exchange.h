// Members tell each other where the log of each store ends, if all of it is committed.
//
// A heartbeat has the positions that changed since the receiver's last acknowledgement, so it may
// be lost, repeated or overtaken. It also returns the time of the receiver's last heartbeat, which
// shows the receiver that the positions are newer than that.
//
// For the Raft thread. All times are this node's steady times.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "cairn/server/v1/peer.pb.h"
#include "fsm/stores/catalog.h"
#include "raft/core/types.h"

namespace cairn::server {

class PositionExchange {
 public:
    // Its term is 0 while the store has no leader, or has uncommitted entries.
    using Position = raft::LogEnd;

    // `process` is random, and not 0.
    explicit PositionExchange(std::uint64_t process) : process_(process) {}

    void set(fsm::StoreId store, const Position& position);
    void erase_store(fsm::StoreId store);
    void erase_member(raft::NodeId member) { members_.erase(member); }

    // A silent member gets no positions. It acknowledges none, so every heartbeat would
    // repeat them.
    void write(raft::NodeId to, bool is_heard, std::int64_t now_ns, v1::LogPositions& message);
    // Returns the stores whose positions have changed.
    std::vector<fsm::StoreId> read(raft::NodeId from, const v1::LogPositions& message);

    // The term is also 0 if the member's last heartbeat didn't continue the earlier ones.
    Position position_of(raft::NodeId member, fsm::StoreId store) const;
    // Returns a time at or after which the member's positions were current, or nullopt if none
    // is known.
    std::optional<std::int64_t> confirmed_ns(raft::NodeId member) const;

 private:
    struct OwnPosition {
        Position position = {};
        std::uint64_t change = 0;
    };
    struct Member {
        std::uint64_t process = 0;
        std::int64_t sent_ns = 0;  // by the member's clock
        std::uint64_t received_change = 0;
        std::uint64_t acknowledged_change = 0;
        bool is_complete = false;
        std::optional<std::int64_t> confirmed_ns;
        std::map<fsm::StoreId, Position> positions;
    };

    const std::uint64_t process_;
    std::map<fsm::StoreId, OwnPosition> own_;
    std::map<std::uint64_t, fsm::StoreId> changes_;  // each store's last change, by number
    std::uint64_t last_change_ = 0;
    std::uint64_t last_erasure_ = 0;  // a member that lacks this change gets all positions
    std::map<raft::NodeId, Member> members_;
};

}  // namespace cairn::server
