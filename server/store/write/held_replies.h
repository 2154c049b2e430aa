// The leader's replies to forwarded writes, until the turn ends or the connection has room.
//
// Owned by the write queue, on the Raft thread. Short replies go first, in order; the others take
// turns by user. Nothing that waits for one follower delays a reply to another.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>

#include "raft/core/transport.h"
#include "server/budget/fair_queue.h"
#include "server/store/write/shared_limit.h"
#include "server/store/write/write_limits.h"

namespace cairn::server {

class HeldReplies {
 public:
    HeldReplies(raft::Transport& transport, const WriteQueueLimits& limits)
        : transport_(transport), limits_(limits) {}

    // Whether a write that returns this much may be proposed now. A short reply always has room.
    bool has_room(raft::NodeId peer, fsm::TokenId owner, std::size_t returned_bytes) const;
    // `note` is a serialized PeerNote; its memory may be taken. It can share a message with others.
    void add(raft::NodeId peer, fsm::TokenId owner, std::string& note, std::int64_t deadline_ns);
    // Sends what the connections take, and drops what nobody waits for any more.
    void send(std::int64_t now_ns);
    void drop(raft::NodeId peer);

    std::size_t bytes() const { return bytes_; }
    // For tests: it is false without replies.
    bool has_peer_accounts() const {
        return std::ranges::any_of(peers_, [](const auto& each) {
            const Peer& peer = each.second;
            return peer.bytes != 0 || !peer.others.empty() || !peer.bytes_of_others.empty();
        });
    }

 private:
    struct Reply {
        std::string bytes;
        std::int64_t deadline_ns = 0;
    };
    struct Peer {
        std::deque<Reply> short_replies;
        FairQueue<Writer, Reply> others;
        std::map<Writer, std::size_t> bytes_of_others;
        std::size_t bytes = 0;
    };

    bool is_short(std::size_t bytes) const { return bytes < limits_.large_bytes_min / 64; }
    void send_to(raft::NodeId id, Peer& peer, std::int64_t now_ns);

    raft::Transport& transport_;
    const WriteQueueLimits limits_;
    std::map<raft::NodeId, Peer> peers_;
    std::size_t bytes_ = 0;
};

}  // namespace cairn::server
