// Lends a store's state machine to another thread for an entry or a read that takes long, so that
// only this store waits. Its Raft group goes on meanwhile; see store_state.h.
//
// Owned by the replica, on the Raft thread. There is one job at a time, and the state is back for a
// whole turn between two jobs, so that nothing in the store starves.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "server/store/job_runner.h"
#include "server/store/next_turn.h"
#include "server/store/store_state.h"

namespace cairn::server {

struct LongJobOptions {
    JobRunner runner;  // its jobs may overlap; without it, no work counts as long
    // Work on more values is long. Deleting so many takes about 8 ms.
    std::size_t short_values_max = 4'000;
};

class StateLender {
 public:
    using Work = std::function<void(fsm::StateMachine&)>;
    // `is_valid` is false if the leader's snapshot has replaced the state meanwhile.
    using Done = std::function<void(bool is_valid)>;

    StateLender(StoreState& state, LongJobOptions options, std::function<void()> request_turn)
        : state_(state), options_(std::move(options)), request_turn_(std::move(request_turn)) {}

    std::size_t short_values_max() const { return options_.short_values_max; }
    bool is_long(std::size_t values) const {
        return values > short_values_max() && options_.runner.run;
    }

    // Whether a job is waiting or running. No entry may be applied then.
    bool is_busy() const { return loan_ != nullptr; }
    // The lender must not be busy. `work` gets the state as it is now, and owns all else that it
    // uses. A later turn() calls `done`. Any thread may destroy both.
    void submit(Work work, Done done);
    // Destroys a large object on another thread, once its other owners have released it.
    void dispose(std::shared_ptr<const void> object) { garbage_.push_back(std::move(object)); }

    // At the beginning of each turn.
    void turn();
    std::int64_t next_turn_ns() const {
        return next_turn::each_tick_if(is_busy() || !garbage_.empty());
    }

 private:
    struct Loan {
        Work work;
        Done done;
        std::optional<fsm::StateMachine> state = {};  // empty until the job begins
        bool has_ended = false;
    };

    void begin();
    void end();
    void collect_garbage();

    StoreState& state_;
    const LongJobOptions options_;
    const std::function<void()> request_turn_;
    std::shared_ptr<Loan> loan_;
    std::vector<std::shared_ptr<const void>> garbage_;  // the other owners limit it
};

}  // namespace cairn::server
