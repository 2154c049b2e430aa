#include "server/node/resources/history_space.h"

#include <algorithm>
#include <memory>
#include <numeric>
#include <utility>
#include <vector>

#include <spdlog/spdlog.h>

#include "server/base/byte_size.h"
#include "server/base/duration.h"
#include "server/budget/fair_share.h"
#include "server/node/resources/disk_space.h"

namespace cairn::server {

namespace {

constexpr std::int64_t space_interval_ns = 250 * ns_per_ms;
constexpr std::int64_t freeing_ns = 2 * ns_per_s;  // until the space of deleted files is free
// Changes get old without a write, so where that matters, the stores are visited this often.
constexpr std::int64_t aging_interval_ns = 2 * ns_per_s;
// A file system without a limit may report any large number, or none.
constexpr std::uint64_t unlimited_disk_bytes = UINT64_MAX / 4;

}  // namespace

void HistorySpace::tick(std::int64_t steady_ns, std::uint64_t upload_bytes) {
    const DiskHistoryOptions& history = node_.options.disk_history;
    const raft::DataDirectory* const directory = node_.options.disk.directory;
    if (!history.runner.run || history.archive.keep_ns == 0 || directory == nullptr) {
        return;
    }
    now_ns_ = steady_ns;
    upload_bytes_ = upload_bytes;
    bytes_ = node_.state.used.history_disk_bytes;
    // Fast writers could use up the reserve within one interval.
    const std::uint64_t bytes = bytes_ + upload_bytes;
    measured_bytes_ = std::min(measured_bytes_, bytes);
    // So could the log, and the first snapshots of many stores.
    const DiskPlan& plan = node_.state.disk_plan;
    planned_free_bytes_ = std::max(planned_free_bytes_, plan.free_bytes);
    const std::uint64_t taken_bytes = plan.is_short ? planned_free_bytes_ - plan.free_bytes : 0;
    const bool has_grown = std::max(bytes - measured_bytes_, taken_bytes) > history.log_bytes / 16;
    if (is_measuring_ || (!has_grown && steady_ns < next_measurement_ns_)) {
        return;
    }
    is_measuring_ = true;
    measured_bytes_ = bytes;
    planned_free_bytes_ = plan.free_bytes;
    next_measurement_ns_ = steady_ns + space_interval_ns;
    // Jobs end in order, so share() sees the sizes that the histories had at the measurement.
    const auto free_bytes = std::make_shared<std::optional<std::uint64_t>>();
    history.runner.run([=] { *free_bytes = directory->files().free_bytes(directory->path()); },
                       [this, free_bytes] {
                           is_measuring_ = false;
                           share(std::min(free_bytes->value_or(UINT64_MAX), unlimited_disk_bytes));
                       });
}

// The log must be able to grow, and each store to take a snapshot.
DiskCapacity HistorySpace::capacity() const {
    return {
        node_.options.disk_history.log_bytes + snapshot_reserve_bytes(stores_on_disk(node_.stores)),
        bytes_, std::min(old_bytes_, bytes_)};
}

std::optional<std::uint64_t> HistorySpace::spare_bytes() const {
    if (bytes_ == 0 || budget_bytes_ == 0) {
        return std::nullopt;
    }
    const DiskCapacity disk{reserve_bytes_, bytes_, std::min(old_bytes_, bytes_)};
    return free_bytes_ - std::min(free_bytes_, disk.reserve_bytes) + disk.borrowed_bytes_max();
}

void HistorySpace::set_budget(std::uint64_t used_bytes, std::uint64_t free_bytes,
                              bool is_disk_full) {
    const DiskHistoryOptions& history = node_.options.disk_history;
    reserve_bytes_ = capacity().reserve_bytes;
    // Uploads must be able to continue.
    const std::uint64_t reserve_bytes = reserve_bytes_ + std::min(upload_bytes_, history.log_bytes);
    std::uint64_t budget = std::max(used_bytes + free_bytes, reserve_bytes) - reserve_bytes;
    // The space of large files becomes free gradually. The same shortage must not count twice.
    if (std::exchange(free_bytes_, free_bytes) <= free_bytes && now_ns_ < freed_ns_) {
        budget = std::max(budget, budget_bytes_);
    } else if (budget < used_bytes) {
        freed_ns_ = now_ns_ + freeing_ns;
    }
    // A quota doesn't show in the free space, so the histories shrink in steps until writes work.
    if (now_ns_ < next_step_ns_) {
        budget = std::min(budget, budget_bytes_);
    } else if (is_disk_full) {
        next_step_ns_ = now_ns_ + space_interval_ns;
        budget =
            std::min(budget, used_bytes - std::min(used_bytes, history.archive.file.file_bytes));
    }
    budget_bytes_ = budget;
}

// Returns the free space with which the disk isn't short (disk_plan.h), even after some writes.
std::uint64_t HistorySpace::ample_free_bytes() const {
    return 2 * node_.state.used.snapshot_bytes + node_.options.log_disk_bytes_max +
           node_.options.disk_history.log_bytes;
}

// Call this after set_budget(). `has_shrunk` says whether there is less free space than before.
void HistorySpace::set_old_budget(std::uint64_t recent_bytes, std::uint64_t free_bytes,
                                  bool has_shrunk) {
    const std::uint64_t ample_bytes = ample_free_bytes();
    std::uint64_t budget = std::max(old_bytes_ + free_bytes, ample_bytes) - ample_bytes;
    if (!has_shrunk && now_ns_ < old_freed_ns_) {
        budget = std::max(budget, old_budget_bytes_);
    } else if (budget < old_bytes_) {
        old_freed_ns_ = now_ns_ + freeing_ns;
    }
    old_budget_bytes_ = std::min({budget, node_.options.disk_history.old_bytes_max,
                                  budget_bytes_ - std::min(budget_bytes_, recent_bytes)});
}

// While the disk has plenty of space, small changes are no reason to visit every store.
bool HistorySpace::are_shares_valid(std::uint64_t free_bytes) const {
    const auto distance = [](std::uint64_t a, std::uint64_t b) { return a > b ? a - b : b - a; };
    const MemoryUse& used = node_.state.used;
    const std::uint64_t changed_bytes =
        distance(used.history_disk_bytes, shared_use_.history_disk_bytes) +
        distance(used.changed_bytes, shared_use_.changed_bytes);
    const std::uint64_t spare_bytes = budget_bytes_ - std::min(budget_bytes_, bytes_);
    const bool may_limit_old =
        bytes_ > node_.options.disk_history.old_bytes_max || free_bytes < ample_free_bytes();
    return (!may_limit_old || now_ns_ < shared_ns_ + aging_interval_ns) &&
           spare_bytes > node_.options.disk_history.log_bytes &&
           distance(free_bytes, free_bytes_) < spare_bytes / 16 &&
           changed_bytes < node_.options.disk_history.index_bytes_max / 64 &&
           used.refused_history_writes == refused_writes_ && !node_.storage.is_full() &&
           upload_bytes_ == 0 && shared_stores_ == node_.stores.running().size();
}

void HistorySpace::share(std::uint64_t free_bytes) {
    if (are_shares_valid(free_bytes)) {
        return;
    }
    shared_use_ = node_.state.used;
    shared_stores_ = node_.stores.running().size();
    shared_ns_ = now_ns_;
    std::vector<std::uint64_t> sizes;
    std::vector<std::uint64_t> old_sizes;
    std::vector<std::uint64_t> index_sizes;
    std::uint64_t refused_writes = 0;
    node_.stores.for_each([&](const Replica& replica) {
        const history::ArchiveStatus& status = replica.disk_history().status();
        sizes.push_back(status.bytes);
        old_sizes.push_back(status.old_bytes);
        index_sizes.push_back(status.index_bytes);
        refused_writes += status.refused_writes;
    });
    std::uint64_t used_bytes = std::reduce(sizes.begin(), sizes.end());
    old_bytes_ = std::reduce(old_sizes.begin(), old_sizes.end());
    const bool has_shrunk = free_bytes < free_bytes_;
    set_budget(
        used_bytes, free_bytes,
        std::exchange(refused_writes_, refused_writes) < refused_writes || node_.storage.is_full());
    set_old_budget(used_bytes - old_bytes_, free_bytes, has_shrunk);
    const std::uint64_t old_level = fair_level(old_sizes, old_budget_bytes_);
    for (std::size_t i = 0; i < sizes.size(); ++i) {
        const std::uint64_t excess_bytes = old_sizes[i] - std::min(old_sizes[i], old_level);
        sizes[i] -= excess_bytes;
        used_bytes -= excess_bytes;
    }
    const bool fits = used_bytes <= budget_bytes_;
    const history::Allowance allowance{
        .disk_bytes = fits ? std::ranges::max(sizes) + (budget_bytes_ - used_bytes)
                           : fair_level(sizes, budget_bytes_),
        .index_bytes =
            fair_level(std::move(index_sizes), node_.options.disk_history.index_bytes_max),
        .may_refill =
            2 * used_bytes + 4 * node_.options.disk_history.archive.file.file_bytes < budget_bytes_,
        .old_bytes = old_level,
        .may_copy_old = old_bytes_ < old_budget_bytes_ / 8 * 7};
    node_.stores.for_each(
        [&](Replica& replica) { replica.disk_history().set_allowance(allowance); });
    if ((!fits || budget_bytes_ == 0) && now_ns_ >= next_warning_ns_) {
        next_warning_ns_ = now_ns_ + 60 * ns_per_s;
        spdlog::warn(
            "the disk is nearly full: deleting {} of the oldest history, so that no store has more "
            "than {}; free some space or enlarge the disk",
            byte_size_text(used_bytes - budget_bytes_), byte_size_text(allowance.disk_bytes));
    }
}

}  // namespace cairn::server
