// Checks at the end of a run that every count and account of the nodes returns to zero.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "tests/sim/node.h"
#include "tests/support/node_counts.h"

namespace cairn::sim {

// For `has_all_members`, see shared_counts_of().
inline void add_counts(const SimNode& node, bool has_all_members, server::test::Counts& all) {
    if (!node.is_running()) {
        return;
    }
    const auto add = [&](const std::string& owner, const server::test::Counts& counts) {
        for (const auto& [name, count] : counts) {
            all["node " + std::to_string(node.id()) + owner + ", " + name] = count;
        }
    };
    add("", server::test::shared_counts_of(node.host(), has_all_members));
    node.host().stores().for_each([&](const server::Replica& replica) {
        const std::string store = ", store " + std::to_string(replica.id());
        add(store, server::test::work_of(replica));
        add(store, server::test::accounts_of(replica));
    });
}

// Idle nodes still send probes and take snapshots, so the counts need not be zero at the same time.
class IdleWatch {
 public:
    explicit IdleWatch(std::int64_t now_ns) : deadline_ns_(now_ns + bound_ns) {}

    // Returns whether each count has been zero in some call. Throws a Violation if that takes too
    // long.
    bool has_seen_zero(const server::test::Counts& counts, std::int64_t now_ns) {
        if (!left_) {
            left_ = counts;
        }
        std::erase_if(*left_, [&](const auto& each) { return !counts.contains(each.first); });
        require(left_->empty() || now_ns < deadline_ns_,
                "idle nodes still count: ", server::test::describe_counts(*left_));
        return left_->empty();
    }

 private:
    // The longest wait, and then the longest timeout.
    static constexpr std::int64_t bound_ns = 120 * second;

    const std::int64_t deadline_ns_;
    std::optional<server::test::Counts> left_;
};

}  // namespace cairn::sim
