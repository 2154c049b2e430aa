// The options of a core: its identity, its timeouts, and the limits for everything that can grow.
#pragma once

#include <cstdint>
#include <string>

#include "raft/core/types.h"

namespace cairn::raft {

struct CoreOptions {
    NodeId id = 0;
    GroupId group = 1;
    // Identifies this node's data directory (raft/disk/data_directory.h); 0: not checked (tests).
    std::uint64_t disk_id = 0;
    // The node joined an existing group with an empty data directory. It may not vote until the
    // group has made it a voter with this disk_id.
    bool joined = false;

    // T. A follower starts an election after a random time in [T, 2T) without its leader. A leader
    // checks every T that it has heard a quorum since the last check (CheckQuorum, thesis §6.2), so
    // it steps down between T and 2T after losing it.
    int election_timeout_ticks = 30;
    int heartbeat_ticks = 5;

    // Limits for one AppendEntries. A larger entry is sent alone.
    std::size_t append_entries_max = 1024;
    std::size_t append_bytes_max = 1U << 20;
    // Limits for unacknowledged messages to one follower.
    std::size_t inflight_messages_max = 64;
    std::size_t inflight_bytes_max = 8U << 20;
    // Limits for entries that aren't committed, or not durable on the leader's own disk. Beyond
    // them propose() returns busy.
    std::size_t uncommitted_entries_max = 65536;
    std::size_t uncommitted_bytes_max = 64U << 20;
    // Reads that wait for a round; beyond it read_index() returns 0.
    std::size_t pending_reads_max = 4096;
    // Limits for one take_ready(): entries to apply, and payload to write.
    std::size_t committed_entries_max = 500;
    std::size_t persist_bytes_max = 8U << 20;

    // After every append, this node promises the leader not to vote for another node for this long.
    // Read leases rely on it (raft/core/read_lease.h). At most the duration of
    // election_timeout_ticks. 0: no promise, and no lease when it leads.
    std::int64_t vote_promise_ns = 0;
    // Refuse votes for an election timeout after the start, because this node may have made a
    // promise before it. Has no effect on a node that never was in a term.
    bool refuse_votes_at_start = false;
    // The driver has listened for a leader before it created the group. A node without a term and
    // a log then needs only a heartbeat interval, and the random part of the timeout, to campaign.
    bool hastens_first_election = false;
    // The driver exchanges one heartbeat for many groups, see Core::on_shared_heartbeat(). A leader
    // then sends none of its own to members that have everything and reply to the shared one.
    bool shares_heartbeat = false;

    std::uint64_t random_seed = 0;
};

// An empty string, or what is wrong.
std::string validate(const CoreOptions& options);

}  // namespace cairn::raft
