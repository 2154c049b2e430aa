// Fills the holes in this node's history from the other members, and helps them with theirs. A
// node has one after it has joined or was away for long, or when a file was damaged.
//
// Owned by the replica, on the Raft thread. One part is on its way at a time, and the newest
// changes come first, so that the history grows backwards.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "raft/core/node.h"
#include "raft/core/transport.h"
#include "server/store/history/history_reads.h"
#include "server/store/procedure.h"

namespace cairn::server {

class HistoryCopier {
 public:
    HistoryCopier(const raft::Node& node, raft::Transport& transport, HistoryKeeper& keeper,
                  HistoryReads& reads, Procedures& procedures)
        : node_(node),
          transport_(transport),
          keeper_(keeper),
          reads_(reads),
          procedures_(procedures) {}

    void turn(std::int64_t now_ns);
    std::int64_t next_turn_ns() const { return next_round_ns_; }
    // Otherwise no member that can be reached has more for this node.
    bool is_copying() const { return peer_ != 0 || !keeper_.is_status_current(); }

    void on_request(raft::NodeId from, const v1::HistoryRequest& request, std::int64_t now_ns);
    void on_part(raft::NodeId from, v1::HistoryPart part);
    // A large message from it is arriving.
    void on_receiving(raft::NodeId peer);
    void on_connected(raft::NodeId peer) { retries_.erase(peer); }
    void on_disconnected(raft::NodeId peer);

 private:
    struct Retry {
        std::int64_t at_ns = 0;
        std::int64_t pause_ns = 0;
    };

    void back_off(std::int64_t pause_ns_min);
    Procedure<> copy_from(raft::NodeId peer, fsm::Cursor after);
    bool ask(const fsm::Cursor& after, bool may_skip);

    const raft::Node& node_;
    raft::Transport& transport_;
    HistoryKeeper& keeper_;
    HistoryReads& reads_;
    Procedures& procedures_;
    fsm::Cursor until_;      // where the hole ends
    raft::NodeId peer_ = 0;  // that it copies from
    std::uint64_t request_id_ = 0;
    std::optional<v1::HistoryPart> part_;  // the response; an empty one: the member has nothing
    // Steady times.
    std::int64_t asked_ns_ = 0;
    std::int64_t next_round_ns_ = next_turn::never;
    std::map<raft::NodeId, Retry> retries_;  // for members that couldn't help
};

}  // namespace cairn::server
