// Applies committed entries to the state machine, as many as fit into one turn. An entry that
// takes long is applied on another thread.
//
// Owned by the replica, on the Raft thread.
#pragma once

#include <memory>
#include <span>
#include <vector>

#include "raft/base/statistics.h"
#include "raft/core/core.h"
#include "server/base/clock.h"
#include "server/store/history/history_keeper.h"
#include "server/store/state_lender.h"

namespace cairn::server {

class Applier {
 public:
    struct Statistics {
        std::uint64_t applied_entries = 0;
        std::uint64_t changed_bytes = 0;    // fsm::Event::memory_bytes() of all events
        std::uint64_t refused_as_full = 0;  // writes with fsm::Status::store_full
        raft::DurationHistogram apply;      // of all entries of a turn
    };

    // `work_max` is ReplicaOptions::applied_per_turn_max.
    Applier(const raft::Core& core, HistoryKeeper& history, StateLender& lender, Clock& clock,
            std::size_t work_max)
        : core_(core), history_(history), lender_(lender), clock_(clock), work_max_(work_max) {}

    // Whether apply() would be quick. If not, it submits the entry to the lender, which isn't busy.
    bool prepare(const fsm::StateMachine& data, const raft::Entry& entry);
    // The state includes such an entry now. It must be the next for apply(), in this turn.
    bool has_long_result() const { return long_result_ != nullptr; }
    // See StateMachine::apply().
    fsm::Output apply(fsm::StateMachine& data, const raft::Entry& entry, bool is_awaited);
    // The events of the last entry.
    std::span<const fsm::Event> last_events() const {
        return std::span(events_).subspan(first_event_);
    }
    // Whether the turn has time for another entry after the one with this output.
    bool may_continue(const fsm::Output& output) const;
    // The events of the turn, which the caller takes out.
    std::vector<fsm::Event>& events() { return events_; }
    // Returns the sum of their memory_bytes().
    std::size_t end_turn();
    // While the state is lent: the last committed entry up to which its tokens and catalog stay the
    // same.
    raft::Index same_tokens_index(const fsm::TokenTable& tokens);

    const Statistics& statistics() const { return statistics_; }

 private:
    struct LongResult {
        fsm::Output output;
        std::vector<fsm::Event> events;
        std::size_t event_bytes = 0;
        raft::Index previous_index = 0;
        std::int64_t began_ns = 0;
    };

    const raft::Core& core_;
    HistoryKeeper& history_;
    StateLender& lender_;
    Clock& clock_;
    const std::size_t work_max_;
    const raft::Index recovered_index_ = core_.log().last_index();
    std::vector<fsm::Event> events_;
    std::size_t first_event_ = 0;
    std::size_t event_bytes_ = 0;
    std::shared_ptr<LongResult> long_result_;
    raft::Index same_tokens_index_ = 0;
    std::size_t work_ = 0;       // in this turn
    std::int64_t began_ns_ = 0;  // the steady time of its first entry
    Statistics statistics_;
};

}  // namespace cairn::server
