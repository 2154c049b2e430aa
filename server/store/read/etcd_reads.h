// Answers the queries of etcd_queries.h, once they are confirmed and the cluster has their version.
//
// Owned by the read service, on the Raft thread. A long range is read in many turns. A few of them
// take turns, so that a very long one doesn't hold up the others. The rest wait without memory, and
// then start over at a later revision. So do all when the state is discarded. Comparisons of
// many keys, and listing many keys of a lease, need one state throughout, so they borrow it.
//
// Only one of the node at a time may be large: hold more than a sixteenth of `bytes_max`. It is
// refused if it needs more than `bytes_max` and what the data leaves of its own limit.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <list>
#include <memory>
#include <optional>
#include <utility>

#include "server/store/backend.h"
#include "server/store/history/history_reads.h"
#include "server/store/state_lender.h"
#include "server/store/store_state.h"

namespace cairn::server {

class EtcdReads {
 public:
    EtcdReads(const StoreState& state, HistoryReads& history, StateLender& lender,
              std::size_t bytes_max = SIZE_MAX, NodePermits permits = {})
        : state_(state),
          bytes_max_(bytes_max),
          history_(history),
          lender_(lender),
          permits_(std::move(permits)) {}

    // If not, the request has to wait for a later turn.
    bool can_serve(const fsm::StateMachine& data, const GetLease& query) const {
        return !is_long(data, query) || !lender_.is_busy();
    }
    // These return their work, in units of the time for one value.
    std::size_t serve(const fsm::StateMachine& data, AskedPointer<ReadRanges> asked);
    std::size_t serve(const fsm::StateMachine& data, AskedPointer<GetLease> asked,
                      std::int64_t log_time_ns);
    std::size_t serve(const fsm::StateMachine& data, AskedPointer<ListLeases> asked);

    // Goes on with a long range. Returns whether it needs another turn. The time is steady.
    bool turn(std::int64_t now_ns);
    bool is_idle() const { return reading_.empty() && waiting_.empty() && waiting_large_.empty(); }
    bool wants_turn() const { return !reading_.empty() && !state_.is_lent(); }
    void stop();

 private:
    struct RangeRead {
        AskedPointer<ReadRanges> asked;
        std::shared_ptr<fsm::TxnReader> reader;
        Semaphore::Permit permit;
        Semaphore::Permit large_permit = {};  // null unless it is large
    };
    using RangeQueue = std::deque<AskedPointer<ReadRanges>>;

    // Whether another range can begin. It then takes next_permit_.
    bool has_room();
    bool is_long(const fsm::StateMachine& data, const GetLease& query) const;
    bool has_long_compares(const fsm::StateMachine& data, const ReadRanges& query) const;
    void compare_in_job(RangeRead range);
    void continue_on_disk(RangeRead read);
    void list_in_job(AskedPointer<GetLease> asked);
    std::shared_ptr<fsm::TxnReader> reader_for(const fsm::StateMachine& data,
                                               const ReadRanges& query) const;
    void start_waiting(std::int64_t now_ns);
    void start_first(const fsm::StateMachine& data, RangeQueue& queue, bool is_large);
    void step(const fsm::StateMachine& data, RangeRead range);
    void answer_or_restart(RangeRead& range);

    const StoreState& state_;
    const std::size_t bytes_max_;
    HistoryReads& history_;
    StateLender& lender_;
    NodePermits permits_;
    // A store has one request of each kind at a time, so that the stores take turns.
    Semaphore::Permit next_permit_;
    Semaphore::Permit next_large_permit_;
    std::deque<RangeRead> reading_;
    std::list<RangeRead> on_disk_;  // they keep their places
    // The request of the lender's job, if any.
    std::optional<RangeRead> comparing_;
    AskedPointer<GetLease> listing_;
    RangeQueue waiting_;
    RangeQueue waiting_large_;
};

}  // namespace cairn::server
