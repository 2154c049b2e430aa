// Applies a plan that exceeds one transaction: the order and the size of its steps, and what the
// client carries from one request to the next. For any thread, one at a time.
//
// A node keeps nothing between the requests, so any node can take the next one. The preview passes
// the whole plan once. The writes then pass it once for each phase that has changes:
//
//   1. puts, so that an interruption leaves too many values rather than too few
//   2. deletions
//   3. tied values, whose leases the earlier phases may restore or untie
//
// If a quota is tight, the deletions come first, and then the puts that free space.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "fsm/quota_use.h"
#include "server/plan/collector.h"

namespace cairn::plan {

// A client can forge it, and then only gets another order for writes that it may make anyway.
struct Steps {
    // None unless text() could have written it.
    static std::optional<Steps> parse(std::string_view text);
    std::string text() const;

    // Notes a page of the preview, with its items in the planner's order. Returns false if joined
    // items exceed one transaction.
    bool add_page(std::span<const Item> items, std::size_t body_bytes_max);
    bool exceeds_transaction(std::size_t body_bytes_max) const;
    // Goes on to the next phase that has changes. Returns false if there is none.
    bool advance();

    std::uint64_t phase = 0;      // 0: the preview isn't complete
    bool is_refused = false;      // the preview has had a conflict or a refusal
    bool may_write_some = false;  // the caller has the right to one of the changes
    bool frees_first = false;
    bool unties = false;      // a change takes a value from its lease
    std::uint64_t kinds = 0;  // one bit for each kind of change that the plan has
    std::uint64_t change_count = 0;
    std::uint64_t written_bytes = 0;
    std::vector<fsm::Growth> growths = {};  // see server::Forecast
};

// Passes the changes of one step to the collector, which must outlive it.
class StepFilter {
 public:
    struct Limits {
        std::size_t changes_max = 0;
        std::size_t written_bytes_max = 0;
        std::size_t memory_bytes_max = 0;
        // For a step that was applied before: what it has written. It replaces the other limits.
        const Names* written = nullptr;
    };

    // `former_leases` have lost a tied value since the plan's moment. The preview has skipped them.
    StepFilter(const Steps& steps, Limits limits, Names former_leases, std::int64_t now_ns,
               Collector& collector)
        : steps_(steps),
          limits_(limits),
          former_leases_(std::move(former_leases)),
          now_ns_(now_ns),
          collector_(collector) {}

    // It is the planner's Sink.
    bool add(Item item);
    // Returns the name after which the next step begins, if a change didn't fit into this one.
    std::optional<std::string> next() const {
        return is_full_ ? std::optional(last_name_) : std::nullopt;
    }

 private:
    bool is_left_out(const Item& item) const;
    bool fits(std::span<const Item> joined) const;

    const Steps& steps_;
    const Limits limits_;
    const Names former_leases_;
    const std::int64_t now_ns_;
    Collector& collector_;
    std::vector<Item> joined_;
    std::string last_name_;
    bool is_full_ = false;
};

}  // namespace cairn::plan
