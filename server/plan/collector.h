// Collects the items of a plan, as far as one response and one transaction can have them. Internal
// to the node's call. For any thread, one at a time.
#pragma once

#include <cstddef>
#include <cstdint>

#include "cairn/server/v1/transaction.pb.h"
#include "server/plan/plan_result.h"

namespace cairn::plan {

// Returns about what the item's changes take in a command.
std::size_t written_bytes_of(const Item& item);
bool fits_transaction(std::size_t change_count, std::size_t written_bytes,
                      std::size_t body_bytes_max);

class Collector {
 public:
    // The request must outlive it.
    Collector(const Request& request, bool is_dry_run, std::size_t body_bytes_max)
        : is_dry_run_(is_dry_run),
          sync_(std::get_if<Sync>(&request.action)),
          body_bytes_max_(body_bytes_max) {}

    // It is the planner's Sink.
    bool add(Item item);
    // Moves the content out of the items. `now_ns` is for the time that values have left. The
    // plan is of the moment `planned_at`, for a cluster of this version.
    server::v1::Transaction take_transaction(std::int64_t now_ns, Index planned_at,
                                             fsm::Version version);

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
    void add_checks(bool only_temporary, server::v1::Transaction& transaction) const;

    const bool is_dry_run_;
    const Sync* const sync_;  // null: it is another action
    const std::size_t body_bytes_max_;
    std::size_t conflict_count_ = 0;
    std::size_t conflict_bytes_ = 0;  // as JSON, like the next one
    std::size_t skip_bytes_ = 0;
    std::size_t skip_count_ = 0;
};

}  // namespace cairn::plan
