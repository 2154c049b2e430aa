// The messages between the nodes of a group, one struct per RPC of the Raft paper and thesis.
// raft/peers/codec.h encodes them.
#pragma once

#include <variant>
#include <vector>

#include "raft/core/cluster_clock.h"
#include "raft/core/configuration.h"
#include "raft/core/types.h"

namespace cairn::raft {

struct Header {
    GroupId group = 0;
    NodeId from = 0;
    NodeId to = 0;
    Term term = 0;                  // of the sender
    std::uint64_t founding_id = 0;  // in the sender's configuration, committed or not
};

// RequestVote (paper §5.2). A `pre_vote` (thesis §9.6) only asks whether the receiver would vote
// for the sender in `header.term`, and changes nobody's term.
struct RequestVote {
    Header header;
    Index last_log_index = 0;
    Term last_log_term = 0;
    bool pre_vote = false;
    // The leader asked for this election (TimeoutNow), so voters that still hear it don't refuse
    // (thesis §3.10, §4.2.3).
    bool leadership_transfer = false;
    // The receiver's data directory according to the candidate's configuration; 0: unknown. A node
    // with another one refuses.
    std::uint64_t voter_disk_id = 0;
    ClockReading clock = {};  // the sender's log time, which raft::Node adds and reads
};

struct RequestVoteReply {
    Header header;
    bool pre_vote = false;
    bool granted = false;     // a granted pre-vote has the request's term in its header
    ClockReading clock = {};  // as in the request
};

// AppendEntries (paper §5.3); without entries it is a heartbeat.
struct AppendEntries {
    Header header;
    Index prev_log_index = 0;
    Term prev_log_term = 0;
    Index leader_commit = 0;
    ReadId read_id = 0;                // the leader's newest round; the reply returns it
    std::int64_t leader_clock_ns = 0;  // the leader's log time
    std::vector<Entry> entries;        // consecutive, from prev_log_index + 1
    // Tells the previous entry from one with the same index and term in another history; 0: not
    // said.
    std::int64_t prev_log_stamp_ns = 0;
};

struct AppendEntriesReply {
    Header header;
    ReadId read_id = 0;
    bool rejected = false;
    // Accepted: the log matches the leader's and is durable up to here.
    Index match_index = 0;
    // Rejected: the probed index, and the largest index at or below it whose term is at most the
    // probe's, with that term. The leader can then skip whole terms (paper §5.3, end).
    Index rejected_prev_log_index = 0;
    Index hint_index = 0;
    Term hint_term = 0;
    // How long, by its own clock and since it received the round `read_id`, the sender votes for no
    // other node unless the leader asks for an election; 0: no promise.
    std::int64_t vote_promise_ns = 0;
    // The sender's data directory; see CoreOptions. Its earlier one may have acknowledged and voted
    // differently.
    std::uint64_t disk_id = 0;
    bool joined = false;
};

// A follower asks the leader for a read index (thesis §6.4); `read_id` is the follower's own.
struct ReadIndexRequest {
    Header header;
    ReadId read_id = 0;
};

struct ReadIndexReply {
    Header header;
    ReadId read_id = 0;
    bool refused = false;  // the receiver doesn't lead, or too many reads wait there
    Index read_index = 0;
};

// One chunk of a snapshot (paper §7). Each describes the whole snapshot, so that a follower can
// start with any of them.
struct InstallSnapshot {
    Header header;
    LogPosition last_included;
    Configuration configuration;  // in force at last_included
    std::uint64_t content_bytes = 0;
    std::uint64_t offset = 0;
    Payload data;
    std::int64_t leader_clock_ns = 0;
    std::uint32_t content_crc = 0;  // of all chunks; two snapshots of the same index may differ
};

// The next offset that the follower needs. After installing the snapshot it sends an
// AppendEntriesReply.
struct InstallSnapshotReply {
    Header header;
    Index last_included_index = 0;
    std::uint64_t next_offset = 0;
};

// Leadership transfer (thesis §3.10): start an election at once.
struct TimeoutNow {
    Header header;
};

using Message =
    std::variant<RequestVote, RequestVoteReply, AppendEntries, AppendEntriesReply, ReadIndexRequest,
                 ReadIndexReply, TimeoutNow, InstallSnapshot, InstallSnapshotReply>;

inline const Header& header_of(const Message& message) {
    return std::visit([](const auto& m) -> const Header& { return m.header; }, message);
}

}  // namespace cairn::raft
