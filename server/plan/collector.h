// Collects the items of a plan, as far as one response and one transaction can have them. Internal
// to plan_call.cc. For any thread, one at a time.
#pragma once

#include <cstddef>
#include <cstdint>

#include "cairn/server/v1/transaction.pb.h"
#include "server/plan/plan_call.h"

namespace cairn::plan {

class Collector {
 public:
    Collector(const PlanCall& call, std::size_t body_bytes_max)
        : is_dry_run_(call.is_dry_run),
          is_sync_(std::holds_alternative<Sync>(call.request.action)),
          body_bytes_max_(body_bytes_max) {}

    // It is the planner's Sink.
    bool add(Item item);
    // Moves the content out of the items. `now_ns` is for the time that values have left.
    server::v1::Transaction take_transaction(std::int64_t now_ns);

    PlanResult result;
    Names depended_names;  // see find_outdating_change()
    std::size_t change_count = 0;
    std::size_t held_bytes = 0;
    std::size_t written_bytes = 0;
    bool is_too_large = false;  // for one transaction

 private:
    void count_change(const Item& item);
    void list(Item item);
    void add_operations(const Item& item, std::int64_t now_ns,
                        server::v1::Transaction& transaction) const;
    void add_checks(server::v1::Transaction& transaction) const;

    const bool is_dry_run_;
    const bool is_sync_;
    const std::size_t body_bytes_max_;
    std::size_t conflict_count_ = 0;
    std::size_t conflict_bytes_ = 0;  // as JSON, like the next one
    std::size_t skip_bytes_ = 0;
    std::size_t skip_count_ = 0;
};

}  // namespace cairn::plan
