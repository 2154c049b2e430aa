// Monitors the connections to the other members: round-trip times, whether messages arrive in both
// directions, and how much of the log each member has. Raft doesn't use it.
//
// Owned by the node, on the Raft thread; it is told the time. Every second each member gets a
// ping, which also says whether this node receives the member's pings.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "cairn/server/v1/peer.pb.h"
#include "raft/core/configuration.h"
#include "raft/core/transport.h"

namespace cairn::server {

class LinkProbe {
 public:
    // What a node says about itself in its pings.
    struct Report {
        std::optional<std::uint64_t> spare_disk_bytes = {};  // see HistorySpace::spare_bytes()
        std::uint64_t versions_bytes_max = UINT64_MAX;       // see DiskPlan
        bool has_blocked_write = false;                      // see DiskUse
        std::uint64_t problem_bits = 0;                      // see NodeProblems::kind_bits()
        bool is_unready = false;
        std::int64_t started_utc_ns = 0;
    };

    struct Restart {
        std::int64_t steady_ns = 0;  // when the first ping of the new process arrived
        raft::NodeId member = 0;
    };

    struct Link {
        std::int64_t added_ns = 0;
        std::int64_t heard_ns = 0;     // time of the last ping or pong; 0: never
        std::int64_t answered_ns = 0;  // time of the last pong; 0: never
        std::int64_t told_ns = 0;      // time of the last ping, which had `hears_us`; 0: never
        bool hears_us = false;
        int unheard_rounds =
            0;  // in a row, in which the member said that it doesn't hear this node
        std::int64_t pinged_ns = 0;  // when the ping without an answer was sent
        std::uint64_t number = 0;    // of that ping; 0: none
        std::optional<std::int64_t> rtt_ns;
        std::optional<raft::Index> stable_index;  // last index on the member's disk
        Report report;                            // of the last ping
    };

    static constexpr std::int64_t interval_ns = 1'000'000'000;
    // After this time without a message a connection counts as interrupted.
    static constexpr std::int64_t silence_ns = 3 * interval_ns;

    LinkProbe(raft::Transport& transport, raft::NodeId self, std::int64_t now_ns)
        : transport_(transport), self_(self), last_round_ns_(now_ns) {}

    // Call it when is_due().
    // `members` include this node; `stable_index` is the last index on its disk.
    void tick(const std::vector<raft::NodeId>& members, raft::Index stable_index,
              std::int64_t now_ns, const Report& own);
    bool is_due(std::int64_t now_ns) const { return now_ns - last_round_ns_ >= interval_ns; }
    // `now_ns` is the exact time of arrival. Messages from other nodes than members are ignored.
    void on_ping(raft::NodeId from, const v1::Ping& ping, std::int64_t now_ns);
    void on_pong(raft::NodeId from, const v1::Pong& pong, std::int64_t now_ns);

    // The last few that this node has noticed, oldest first.
    const std::vector<Restart>& restarts() const { return restarts_; }
    // Null if it isn't a member.
    const Link* link(raft::NodeId peer) const;
    // Returns null if the member hasn't sent a ping lately.
    const Report* report_of(raft::NodeId peer, std::int64_t now_ns) const;
    // Returns the largest DiskPlan::versions_bytes_max that a quorum has space for. A silent voter
    // is presumed to have space, because dropping versions can't be undone. The `full` members have
    // none, whatever they report.
    std::uint64_t quorum_versions_bytes_max(const raft::Configuration& members,
                                            const std::vector<raft::NodeId>& full,
                                            std::uint64_t own_bytes_max, std::int64_t now_ns) const;
    bool has_any_blocked_write(std::int64_t now_ns) const;
    // Whether the member keeps saying that this node's messages don't arrive. It also says that
    // once after a restart or a pause.
    static bool is_unheard(const Link& link) { return link.unheard_rounds >= 3; }
    // Whether messages fail to arrive in at least one direction.
    static bool is_broken(const Link& link, std::int64_t now_ns);
    static bool hears(const Link& link, std::int64_t now_ns);
    // Empty if unknown.
    static std::optional<bool> reaches(const Link& link, std::int64_t now_ns);

 private:
    raft::Transport& transport_;
    const raft::NodeId self_;
    std::int64_t last_round_ns_;
    std::uint64_t next_number_ = 0;
    std::map<raft::NodeId, Link> links_;
    std::vector<Restart> restarts_;
    v1::PeerNote note_;
};

}  // namespace cairn::server
