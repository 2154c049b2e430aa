// Decides whether a write may grow the data: in the whole store (Limits::data_bytes_max), and under
// the prefix of each grant of its sender that has max_bytes. Internal to the state machine.
//
// Only the sum of all operations counts. A write that doesn't grow what a limit covers always
// passes, also while that is beyond the limit.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "fsm/quota_use.h"
#include "fsm/state_machine.h"
#include "fsm/write_engine.h"

namespace cairn::fsm {

class StateMachine::Quota {
 public:
    // The values whose expiry `write` keeps must exist.
    Quota(const StateMachine& machine, const Write& write, std::size_t comment_bytes,
          bool is_cluster_full)
        : machine_(machine),
          write_(write),
          comment_bytes_(comment_bytes),
          is_cluster_full_(is_cluster_full) {}

    // Status::ok, store_full or grant_full. `sender` is null in a cluster without tokens.
    Status check(const Token* sender) const;
    // One for each limited grant of the sender, and last the store's.
    std::vector<QuotaUse> uses(const Token* sender) const;

 private:
    // The sender's grants with max_bytes. Each put of an identity counts against the oldest of its
    // tokens that allows it.
    std::vector<const Grant*> limits_of(const Token* sender) const;
    bool fits(std::string_view prefix, std::uint64_t bytes_max) const;
    std::uint64_t free_bytes(std::string_view prefix, std::uint64_t bytes_max) const;
    std::uint64_t added_bytes(std::string_view prefix) const;
    std::string_view lease_after(const Write::Operation& put) const;
    std::uint64_t bytes_after(const Write::Operation& put) const;
    // Of the values with this prefix that the write replaces, deletes, or ends with their lease.
    std::uint64_t freed_bytes(std::string_view prefix) const;

    const StateMachine& machine_;
    const Write& write_;
    const std::size_t comment_bytes_;
    const bool is_cluster_full_;
};

}  // namespace cairn::fsm
