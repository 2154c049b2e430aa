// Limits how many operations that need much memory run at once, in all stores of a node together.
//
// For the Raft thread. Permits are granted in the order of their requests. Nothing signals that: a
// store that waits isn't idle, and looks again in each turn. Copies of a semaphore share its
// permits.
#pragma once

#include <cstddef>
#include <list>
#include <map>
#include <memory>

#include "raft/core/types.h"

namespace cairn::server {

class Semaphore {
    struct State {
        std::size_t free_count = 0;
        std::list<bool*> waiting;
    };
    struct Release {
        std::shared_ptr<State> state;

        void operator()(bool* is_granted) const {
            const std::unique_ptr<bool> owned(is_granted);
            if (!*is_granted) {
                state->waiting.remove(is_granted);
            } else if (state->waiting.empty()) {
                ++state->free_count;
            } else {
                *state->waiting.front() = true;
                state->waiting.pop_front();
            }
        }
    };

 public:
    // A granted permit, a request that waits, or null. Resetting it gives it up.
    using Permit = std::unique_ptr<bool, Release>;

    explicit Semaphore(std::size_t count) : state_(std::make_shared<State>(count)), count_(count) {}

    // Makes a null `permit` a request. Returns whether it is granted.
    bool try_acquire(Permit& permit) {
        if (!permit) {
            permit = Permit(new bool(state_->free_count > 0), {state_});
            if (*permit) {
                --state_->free_count;
            } else {
                state_->waiting.push_back(permit.get());
            }
        }
        return *permit;
    }
    // For tests: the granted permits and the requests that wait.
    std::size_t used() const { return count_ - state_->free_count + state_->waiting.size(); }

 private:
    std::shared_ptr<State> state_;
    std::size_t count_;
};

// Except for the large range, a node allows more than one store can use. So a single store doesn't
// hold up the others.
struct NodePermits {
    static constexpr std::size_t snapshots_max = 2;

    Semaphore snapshots{snapshots_max};  // that are being taken
    Semaphore ranges{8};                 // see etcd_reads.h
    Semaphore large_range{1};
    Semaphore history_reads{9};
    Semaphore log_reads{8};  // for members that are behind
    Semaphore backups{16};   // each has an open file, and a piece of it in memory
    Semaphore installs{16};  // of snapshots from the leader; each has an open file

    // Each member has its own, or one that is down would hold up the transfers to the others.
    Semaphore& snapshot_transfers(raft::NodeId member) {
        return transfers->try_emplace(member, 4).first->second;
    }
    std::shared_ptr<std::map<raft::NodeId, Semaphore>> transfers =
        std::make_shared<std::map<raft::NodeId, Semaphore>>();
};

}  // namespace cairn::server
