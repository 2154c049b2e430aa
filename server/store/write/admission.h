// The one place that decides which of a store's writes may queue up, and which enter the log now.
//
//   write --admit_queued()--> queue for each user --admits(), take()--> log --> applied
//           count and bytes                         work, large bytes, memory of the log
//           beyond them: 503                        beyond them: it waits
//
// Users share each limit by the rule of fair_share.h, so the heaviest one waits first. Only this
// node and the best quorum count: a member that the majority doesn't need slows down no client.
//
// A log is nearly full when more than half of its memory is used; a snapshot is due before that.
// The values that a snapshot keeps beyond the limit for the data count, too. A follower reports a
// nearly full log to the leader. When the log is full, it drops entries and gets them again later.
// The same goes for the space that the log may take on the disk.
//
// Owned by the replica, on the Raft thread; it is told the time.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "cairn/server/v1/peer.pb.h"
#include "fsm/command_cost.h"
#include "raft/core/core.h"
#include "raft/core/transport.h"
#include "server/store/node_state.h"
#include "server/store/store_state.h"
#include "server/store/write/data_reserve.h"
#include "server/store/write/shared_limit.h"
#include "server/store/write/write_limits.h"

namespace cairn::server {

// Memory for an entry of the log besides its payload, estimated.
inline constexpr std::size_t entry_memory_bytes = 128;

// The memory of the entries after `after` up to `last`, as far as the log has them.
std::size_t log_memory_bytes(const raft::Log& log, raft::Index after = 0,
                             raft::Index last = raft::index_max);

class Admission {
 public:
    // Users get a new part of a nearly full log this often, until only a fifth of it is left. The
    // last fifth is for users who have taken less than the free capacity, or less than half as much
    // as the heaviest user.
    static constexpr std::int64_t period_ns = 1'000'000'000;
    // A nearly full log is reported this often.
    static constexpr std::int64_t report_ns = 50'000'000;

    struct Cost {
        Writer writer;          // large also if only the result is
        std::size_t bytes = 0;  // of command and result
        std::size_t returned_bytes = 0;
        std::size_t overhead_bytes = 0;  // see fsm::CommandCost
        std::size_t work = 0;            // see WriteQueueLimits::work_max
    };
    // One write's share of the queue's limits or, once it is proposed, of the log's limits.
    struct Ticket {
        SharedLimit::Part count;
        SharedLimit::Part bytes;
    };

    // Arguments passed by reference must outlive this object, except `limits`. `log_bytes_max` is
    // for all stores.
    Admission(const raft::Core& core, raft::Transport& transport, const StoreState& state,
              const WriteQueueLimits& limits, std::size_t log_bytes_max);

    // Call this before anything is proposed in a turn. `own` is this store's part of `node.used`.
    // `log_disk_bytes` is raft::Storage::used_bytes().
    void start_turn(std::int64_t now_ns, const NodeState& node, const MemoryUse& own,
                    std::uint64_t log_disk_bytes = 0);
    void on_report(raft::NodeId from, const v1::LogRoom& report, std::int64_t now_ns);

    // Fills `ticket` if the write may wait for a leader or for its turn.
    [[nodiscard]] bool admit_queued(const Writer& writer, std::size_t bytes, Ticket& ticket);
    // Fills `ticket` if a renewal or a delete may wait although admit_queued() has refused it. Such
    // writes have a small limit of their own, so that no lock expires because puts fill the queue.
    [[nodiscard]] bool admit_extra(const Writer& writer, std::size_t bytes, Ticket& ticket);
    // A forwarded write holds only its bytes. This counts it as queued again, even beyond
    // the limit.
    void requeue(const Writer& writer, Ticket& ticket) { ticket.count = queued_.take(writer, 1); }
    std::size_t queued_count() const { return queued_.used(); }
    std::size_t queued_bytes() const { return queued_bytes_.used(); }
    std::size_t extra_bytes() const { return extra_bytes_.used(); }
    // For tests.
    bool has_tickets() const {
        return !(queued_.is_unused() && queued_bytes_.is_unused() && extra_bytes_.is_unused() &&
                 work_.is_unused() && large_bytes_.is_unused());
    }

    Cost cost_of(fsm::TokenId owner, std::string_view command) const;
    // Whether the leader may propose this command now. Once a large write has to wait, all later
    // ones of the turn do, or smaller ones could pass it forever.
    bool admits(const Cost& cost, std::string_view command);
    // The command becomes the entry at `index`, and holds the ticket until that is applied. If the
    // stores together have no capacity for it, fsm::append_cluster_full() marks it.
    [[nodiscard]] Ticket take(const Cost& cost, std::string& command, raft::Index index);

    // How much this store's data may still grow if the cluster is full.
    std::uint64_t reserve_bytes() const { return reserve_.free_bytes(); }

    // Counts a write that came while no quorum had space for the log.
    void count_blocked_write() { ++blocked_writes_; }
    // Returns how often a write was counted so, or had to wait until a snapshot frees the log.
    std::uint64_t blocked_writes() const { return blocked_writes_; }

    // Whether writers are paced in this turn. Commands that store nothing then have their own part.
    bool is_log_nearly_full() const { return log_.is_nearly_full(); }
    // Whether a follower must drop entries now. True only if a snapshot can free the log.
    bool is_log_full() const;
    // Returns false while the log is full and a snapshot in progress keeps too many old values.
    // Slowing writers is too late for a node that catches up: a small entry that it already has can
    // make the snapshot keep many values.
    bool may_apply() const { return may_apply_; }

 private:
    struct Capacity {
        // A snapshot is due before the log is half full, so the other half takes the writes that
        // arrive during the snapshot.
        static constexpr std::size_t nearly_full_divisor = 2;

        std::size_t free_bytes = SIZE_MAX;
        std::size_t bytes_max = SIZE_MAX;
        bool is_of_disk = false;  // otherwise of the memory
        bool is_nearly_full() const { return free_bytes < bytes_max / nearly_full_divisor; }
    };
    struct CapacityReport {
        Capacity capacity;
        std::int64_t time_ns = 0;
    };

    void measure_logs(std::int64_t now_ns);
    void report_to_leader(const Capacity& own, std::int64_t now_ns);
    Capacity capacity_of_quorum(std::int64_t now_ns);
    bool has_log_part(const Writer& writer, std::string_view command) const;

    const raft::Core& core_;
    raft::Transport& transport_;
    const StoreState& state_;
    const WriteQueueLimits limits_;
    const std::size_t log_bytes_max_;
    fsm::CostEstimator estimator_;
    SharedLimit queued_;
    SharedLimit queued_bytes_;
    SharedLimit extra_bytes_;
    SharedLimit work_;
    SharedLimit large_bytes_;

    // start_turn() sets these members for each turn.
    std::size_t others_log_bytes_ = 0;
    std::size_t largest_log_bytes_ = 0;
    std::uint64_t free_data_bytes_ = UINT64_MAX;
    DataReserve reserve_;
    Capacity disk_;           // for the log
    Capacity log_;            // this node's or the quorum's, whichever is fuller
    bool has_plenty_ = true;  // more than a fifth of log_
    // The log's size when disk_ ran out, and whether it has grown far beyond that.
    std::uint64_t spent_at_bytes_ = UINT64_MAX;
    bool is_disk_exhausted_ = false;
    bool may_apply_ = true;
    bool does_large_wait_ = false;

    std::uint64_t blocked_writes_ = 0;
    CapacityReport sent_;
    std::map<raft::NodeId, CapacityReport> reports_;  // of nearly full logs
    // The commit index at the last two reports. A member that lacks the older one is behind.
    std::array<raft::Index, 2> commit_indexes_{};
    std::int64_t period_began_ns_ = 0;
    // The log bytes that each writer took in this period. Commands that store nothing (second:
    // false) count apart, so that deletes and renewals go on.
    std::map<std::pair<Writer, bool>, std::size_t> taken_bytes_;
    std::map<fsm::TokenId, std::size_t> paced_bytes_;  // by owner, since log_ got nearly full
    std::size_t heaviest_bytes_ = 0;                   // the largest of those
};

}  // namespace cairn::server
