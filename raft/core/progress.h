// What a leader knows about one member: how far its log matches, what to send next, and what is in
// flight. It lives in the leader's state and ends with the leadership.
#pragma once

#include <cstdint>
#include <deque>

#include "raft/core/options.h"
#include "raft/core/types.h"

namespace cairn::raft {

struct Progress {
    enum class State : std::uint8_t {
        probe,      // find out where the logs agree, one message at a time
        replicate,  // send ahead of the replies, within a window
        snapshot,   // the next entry is no longer in the log: no entries until it has
                    // a snapshot
    };

    NodeId id = 0;
    std::uint64_t disk_id = 0;  // as in the configuration; a different one has a different log
    State state = State::probe;
    Index match_index = 0;
    Index next_index = 1;
    bool probe_sent = false;              // probe: wait for the reply, or for the next heartbeat
    int silent_ticks = 0;                 // since its last message, at most an election timeout
    std::uint64_t heard_disk_id = 0;      // the data directory that it replied with; 0: unknown
    bool has_joined = false;              // that directory isn't the one of a founder
    ReadId acked_read_id = 0;             // newest round that it has confirmed
    std::uint64_t promised_until_ns = 0;  // it votes for no other node before this steady time
    ReadId sent_read_id = 0;              // newest round sent to it
    Index sent_commit_index = 0;          // newest commit index sent to it
    Index snapshot_index = 0;             // snapshot: last index of the one being sent; 0: none yet
    // The last entry that it was sent, also in a snapshot. The log in memory may no longer have it.
    LogPosition sent_position;
    bool is_unreachable = false;   // its connection broke, and it hasn't replied since
    bool skips_heartbeat = false;  // the next one; see Core::skip_heartbeat()
    // Learners: the end of the log when the current round began, and the age of that round. 0: no
    // round.
    Index catch_up_target = 0;
    int catch_up_ticks = 0;

    // Forgets what is in flight.
    void become(State next);

    bool knows_previous() const { return next_index > 1 && sent_position.index == next_index - 1; }
    // The first entry that the leader needs for its next append.
    Index first_needed() const { return knows_previous() ? next_index : next_index - 1; }

    bool window_full(const CoreOptions& options) const {
        return inflight_.size() >= options.inflight_messages_max ||
               inflight_bytes_ >= options.inflight_bytes_max;
    }
    std::size_t inflight_messages() const { return inflight_.size(); }
    std::size_t inflight_bytes() const { return inflight_bytes_; }
    // An append that ends at `last_index` with `bytes` of payload was sent.
    void sent(Index last_index, std::size_t bytes);
    // The member's log matches and is durable up to `index`. Returns whether that is news.
    bool acknowledged(Index index);

 private:
    struct Inflight {
        Index last_index = 0;
        std::size_t bytes = 0;
    };
    std::deque<Inflight> inflight_;
    std::size_t inflight_bytes_ = 0;
};

}  // namespace cairn::raft
