// Decides which writes the leader proposes now, so that no user's writes make another's wait long.
// It limits the work that is in the log and not applied, and the large writes being replicated.
//
// Owned by the write queue, on the Raft thread; it is told the time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string_view>

#include "fsm/command_cost.h"
#include "raft/core/core.h"
#include "server/store/write/log_room.h"
#include "server/store/write/write_budget.h"
#include "server/store/write/write_limits.h"

namespace cairn::server {

class WritePacer {
 public:
    struct Cost {
        Writer writer;          // large also if only the result is
        std::size_t bytes = 0;  // of command and result
        std::size_t returned_bytes = 0;
        std::size_t work = 0;  // see WriteLimits::work_max
    };

    WritePacer(const raft::Core& core, const fsm::StateMachine& machine, LogRoom& log_room,
               const WriteLimits& limits)
        : core_(core),
          log_room_(log_room),
          limits_(limits),
          estimator_(machine),
          work_(limits.work_max) {}

    // `is_urgent`: writes have waited so long that slower members can't be waited for.
    void start_turn(std::int64_t now_ns, bool is_urgent);

    Cost cost_of(fsm::TokenId owner, std::string_view command) const;
    // Once a large write has to wait for others, all later ones of the turn do: smaller ones could
    // pass it forever.
    bool admits(const Cost& cost, std::string_view command);
    // The command becomes the entry at `index`. The part is to be held until that is applied.
    [[nodiscard]] WriteBudget::Part take(const Cost& cost, std::string_view command,
                                         raft::Index index);
    // The core has refused what would be after the end of its log.
    void forget_unproposed();

 private:
    struct LargeEntry {
        raft::Index index = 0;
        raft::Term term = 0;
        std::size_t bytes = 0;
        std::int64_t committed_ns = 0;  // 0: not yet
    };

    bool is_replicating(LargeEntry& entry, std::int64_t now_ns, bool is_urgent) const;

    const raft::Core& core_;
    LogRoom& log_room_;
    const WriteLimits limits_;
    fsm::CostEstimator estimator_;
    WriteBudget work_;
    std::deque<LargeEntry> large_entries_;  // being replicated; see WriteLimits::large_bytes_max
    std::size_t large_bytes_ = 0;           // of these
    raft::Index last_large_index_ = 0;      // of the one before these
    bool does_large_wait_ = false;          // in this turn
};

}  // namespace cairn::server
