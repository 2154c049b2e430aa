// A store's state, as its replica has it: a summary that is always there, and data that may be
// away.
//
// The data is away while a long job has it (state_lender.h), and while the leader's
// snapshot is loaded in its place. There is no placeholder that a reader could mistake for
// an empty store. A function that reads values takes the state machine as a parameter; no
// class keeps a reference to it.
//
// Owned by the replica, on the Raft thread. Pointers and references are valid until the next
// lend(), discard() or put().
#pragma once

#include <cstdint>
#include <optional>
#include <utility>

#include "fsm/state_machine.h"
#include "raft/core/invariant.h"

namespace cairn::server {

class StoreState {
 public:
    explicit StoreState(fsm::StateMachine machine = {}) : machine_(std::move(machine)) {}

    // While the data is away, these return its last known summary and sizes.
    const fsm::StateSummary& summary() const { return machine_ ? *machine_ : summary_; }
    fsm::StateSizes sizes() const { return machine_ ? machine_->sizes() : sizes_; }
    // The moment after which the data has all events.
    fsm::TimedCursor oldest_in_memory() const {
        return machine_ ? machine_->history().oldest_timed() : oldest_in_memory_;
    }
    // While the data is away, only the deadlines of tokens count.
    std::int64_t next_deadline_ns() const {
        return machine_ ? machine_->next_deadline_ns() : summary_.tokens()->next_deadline_ns();
    }

    // Returns null while the data is away.
    const fsm::StateMachine* data() const { return machine_ ? &*machine_ : nullptr; }
    fsm::StateMachine* data() { return machine_ ? &*machine_ : nullptr; }
    bool is_lent() const { return is_lent_; }
    bool is_discarded() const { return !machine_ && !is_lent_; }

    // The result comes back through put(), with its snapshot in progress.
    fsm::StateMachine lend() {
        RAFT_ASSERT(machine_);
        summary_ = summary();
        sizes_ = sizes();
        oldest_in_memory_ = oldest_in_memory();
        is_lent_ = true;
        return *std::exchange(machine_, std::nullopt);
    }
    // Gives the data up for a snapshot, and ends a loan. Returns it if it was here, so that another
    // thread can free it. The values go on counting, because about as many will replace them.
    std::optional<fsm::StateMachine> discard() {
        std::optional<fsm::StateMachine> old = machine_ ? std::optional(lend()) : std::nullopt;
        is_lent_ = false;
        sizes_ = {.usage = sizes_.usage, .content_bytes = sizes_.content_bytes};
        oldest_in_memory_ = {{summary_.applied_index()}};
        return old;
    }
    void put(fsm::StateMachine machine) {
        RAFT_ASSERT(!machine_ && machine.applied_index() >= summary_.applied_index());
        machine_ = std::move(machine);
        summary_ = {};  // it would keep old tokens in memory
        is_lent_ = false;
    }

    // See fsm::StateSizes. The limit is that for the data, unless the store shares the memory.
    std::uint64_t free_bytes() const { return sizes().free_bytes(limit_bytes()); }
    std::uint64_t excess_bytes() const { return sizes().excess_bytes(limit_bytes()); }
    void limit_memory(std::optional<std::uint64_t> bytes) { memory_bytes_max_ = bytes; }

 private:
    std::uint64_t limit_bytes() const {
        return memory_bytes_max_.value_or(summary().limits().data_bytes_max);
    }

    std::optional<fsm::StateMachine> machine_;
    std::optional<std::uint64_t> memory_bytes_max_;
    // The members below are valid only while machine_ is empty.
    bool is_lent_ = false;
    fsm::StateSummary summary_;
    fsm::StateSizes sizes_;
    fsm::TimedCursor oldest_in_memory_;
};

}  // namespace cairn::server
