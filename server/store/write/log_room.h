// Keeps the log in memory within its limit while a snapshot is written or a member catches up.
//
// A log is tight when more than half of its limit is used; a snapshot is due before that. Members
// with a tight log tell the leader. It then lets each user fill only a small part of the room that
// is left, which slows heavy writers and not light ones. As a last resort, a follower ignores
// entries until a snapshot has made room.
//
// The values that a snapshot keeps beyond the limit for the data take their room from the log, too.
//
// Owned by the replica, on the Raft thread; it is told the time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string_view>
#include <utility>

#include "cairn/server/v1/command.pb.h"
#include "raft/core/core.h"
#include "raft/core/transport.h"
#include "server/store/write/write_budget.h"

namespace cairn::server {

// Memory for an entry of the log besides its payload, estimated.
inline constexpr std::size_t entry_memory_bytes = 128;

// The memory of the entries after `after` up to `last`, as far as the log has them.
std::size_t log_memory_bytes(const raft::Log& log, raft::Index after = 0,
                             raft::Index last = raft::index_max);

class LogRoom {
 public:
    // Users get a new part of the room this often, until only a fifth of the limit is left. That is
    // for those who, since the log got tight, have taken less than it or than half as much as the
    // heaviest user.
    static constexpr std::int64_t period_ns = 1'000'000'000;
    // A member that makes no room slows the writers of the others for at most this long.
    static constexpr std::int64_t patience_ns = 30'000'000'000;
    // A tight log is told again this often, and counts for ten times as long.
    static constexpr std::int64_t tell_ns = 50'000'000;

    LogRoom(const raft::Core& core, raft::Transport& transport, std::size_t bytes_max)
        : core_(core), transport_(transport), bytes_max_(bytes_max) {}

    // Before anything is proposed in a turn. See fsm::StateMachine::excess_bytes(). `others_bytes`
    // is what the node's other stores have of the limit, and `largest_bytes` the largest log of
    // any.
    void start_turn(std::int64_t now_ns, std::size_t excess_bytes = 0, std::size_t others_bytes = 0,
                    std::size_t largest_bytes = 0);
    void on_told(raft::NodeId from, const v1::LogRoom& room, std::int64_t now_ns);

    // Whether the leader may propose this command now. If it does, it calls take().
    bool admits(const Writer& writer, std::string_view command) const {
        return !is_pacing_ || has_part_for(writer, command);
    }
    void take(const Writer& writer, std::string_view command);

    // Whether a follower must ignore entries now. Only if a snapshot will end that.
    bool is_full() const;
    // False until the snapshot has written more. Slowing writers is too late for a node that
    // catches up: a small entry that it already has can make the snapshot keep many values.
    bool may_apply() const { return may_apply_; }

 private:
    struct Room {
        std::size_t free_bytes = 0;
        std::size_t bytes_max = 0;
        bool is_tight() const { return free_bytes < bytes_max / 2; }
    };
    struct Told {
        Room room;
        std::int64_t progress_ns = 0;    // when its log got tight, or when it last made room
        std::size_t free_bytes_min = 0;  // since then
        std::int64_t last_ns = 0;
    };

    void tell_leader(const Room& own, std::int64_t now_ns);
    bool has_part_for(const Writer& writer, std::string_view command) const;

    const raft::Core& core_;
    raft::Transport& transport_;
    const std::size_t bytes_max_;
    std::size_t others_bytes_ = 0;
    std::size_t largest_bytes_ = 0;
    Room last_told_;  // to the leader
    std::int64_t told_ns_ = 0;
    std::map<raft::NodeId, Told> tight_members_;
    bool is_pacing_ = false;
    bool has_plenty_ = true;  // more than a fifth
    bool may_apply_ = true;
    Room tightest_;
    std::int64_t period_began_ns_ = 0;
    // What each writer took in this period. Commands that store nothing (second: false) count
    // apart, so that deletes and renewals go on.
    std::map<std::pair<Writer, bool>, std::size_t> taken_bytes_;
    std::map<fsm::TokenId, std::size_t> paced_bytes_;  // by owner, since the log got tight
    std::size_t heaviest_bytes_ = 0;                   // the largest of those
};

}  // namespace cairn::server
