#include "server/node/resources/disk_plan.h"

#include <algorithm>
#include <vector>

#include "server/budget/fair_share.h"

namespace cairn::server {
namespace {

// A log has two partly used segments, and two in reserve.
constexpr std::uint64_t log_segments_min = 4;

std::uint64_t bytes_beyond(std::uint64_t bytes, std::uint64_t taken_bytes) {
    return bytes - std::min(bytes, taken_bytes);
}

// The past of a store whose snapshots fail must fit into the space that is there now. It stays if
// dropping it wouldn't help. The limit holds for all stores, so it must also leave the others
// `kept_bytes` of their versions.
std::uint64_t past_bytes_for_retry(std::span<const StoreOnDisk> stores,
                                   std::uint64_t available_bytes, std::uint64_t kept_bytes) {
    std::uint64_t level = UINT64_MAX;
    std::uint64_t level_min = 0;
    for (const auto& [sizes, has_failed] : stores) {
        const std::uint64_t spare_bytes =
            bytes_beyond(available_bytes, sizes.snapshot_bytes() - sizes.past_bytes());
        // A past that has just shrunk to the level must stay there until the retry.
        if (has_failed && spare_bytes > 0 && sizes.past_bytes() > spare_bytes / 2) {
            level = std::min(level, spare_bytes / 4 * 3);
        } else {
            level_min = std::max(level_min, std::min(sizes.versions_bytes, kept_bytes));
        }
    }
    return level >= level_min ? level : UINT64_MAX;
}

// By the time that a write is refused, the log may have taken the space for a snapshot without the
// past. So a growing log counts too, if it can still get another segment.
bool do_writes_need_snapshot(const DiskUse& disk, std::uint64_t past_bytes_max,
                             std::uint64_t segment_bytes) {
    return disk.has_blocked_write ||
           (disk.available_bytes >= segment_bytes &&
            disk.changed_while_failing_bytes > std::max(past_bytes_max / 8, segment_bytes / 16));
}

// Returns the free space that it takes to replace the snapshots of all stores.
std::uint64_t next_snapshots_bytes(const DiskUse& disk, std::span<const StoreOnDisk> stores,
                                   const auto& past_bytes_of) {
    std::vector<StoreOnDisk> next;
    std::uint64_t sum = 0;
    for (const StoreOnDisk& store : stores) {
        next.push_back({{.usage = store.sizes.usage,
                         .versions_bytes = past_bytes_of(store.sizes),
                         .outcome_bytes = store.sizes.outcome_bytes}});
        sum += next.back().sizes.snapshot_bytes();
    }
    const std::uint64_t newest_bytes = bytes_beyond(disk.replaceable_bytes, disk.log_bytes);
    return std::min(sum, snapshot_reserve_bytes(next) + bytes_beyond(sum, newest_bytes));
}

std::uint64_t log_limit_bytes(const DiskUse& disk, std::span<const StoreOnDisk> stores,
                              std::uint64_t past_bytes_max, std::uint64_t segment_bytes) {
    // The log's files can take this much more, which may all end up in a snapshot.
    const std::uint64_t unwritten_bytes = 2 * segment_bytes;
    // If not even the values fit, stopping the log would only stop the writes sooner.
    const auto no_past = [](const fsm::StateSizes& /*sizes*/) { return std::uint64_t{0}; };
    if (next_snapshots_bytes(disk, stores, no_past) > disk.available_bytes + unwritten_bytes) {
        return UINT64_MAX;
    }
    const auto next_past = [&](const fsm::StateSizes& sizes) {
        return std::max(
            sizes.versions_bytes,
            std::min(sizes.past_bytes() + unwritten_bytes / stores.size(), past_bytes_max));
    };
    // A slow snapshot frees little of the log, so the one after it must fit too. The margin is for
    // the writes that are under way: they add to the data after the log has made its next file.
    const std::uint64_t margin_bytes = segment_bytes / 2;
    return bytes_beyond(
        disk.available_bytes + disk.log_bytes,
        next_snapshots_bytes(disk, stores, next_past) + disk.snapshot_growth_bytes + margin_bytes);
}

void limit_log(std::uint64_t bytes, std::uint64_t segment_bytes, DiskPlan& plan) {
    plan.log_bytes_max = std::max(bytes, log_segments_min * segment_bytes);
    plan.log_used_bytes_max = (plan.log_bytes_max / segment_bytes - 1) * segment_bytes;
    plan.segment_bytes = segment_bytes;
}

}  // namespace

bool is_disk_short(std::uint64_t free_bytes, std::uint64_t snapshot_bytes,
                   std::uint64_t log_bytes_max) {
    return free_bytes < 2 * snapshot_bytes + log_bytes_max;
}

// Only a few are written at a time, and about as many replaced ones wait for their deletion.
std::uint64_t snapshot_reserve_bytes(std::span<const StoreOnDisk> stores) {
    std::uint64_t sum = 0;
    std::uint64_t largest = 0;
    for (const StoreOnDisk& store : stores) {
        sum += store.sizes.snapshot_bytes();
        largest = std::max(largest, store.sizes.snapshot_bytes());
    }
    return std::min(sum, 2 * NodePermits::snapshots_max * largest);
}

DiskPlan plan_ample_disk(const raft::LogSpace& space, std::uint64_t snapshot_bytes,
                         std::uint64_t segment_bytes) {
    DiskPlan plan;
    if (space.free_bytes != UINT64_MAX) {
        limit_log(bytes_beyond(space.free_bytes + space.file_bytes, 2 * snapshot_bytes),
                  segment_bytes, plan);
    }
    return plan;
}

DiskPlan plan_short_disk(const DiskUse& disk, std::span<const StoreOnDisk> stores,
                         std::uint64_t segment_bytes) {
    std::vector<std::uint64_t> pasts;
    std::vector<StoreOnDisk> presents;  // the same stores without their past
    std::uint64_t past_bytes = 0;
    std::uint64_t present_bytes = 0;
    std::uint64_t content_bytes = 0;
    std::uint64_t versions_bytes_max = 0;
    for (const auto& [sizes, has_failed] : stores) {
        past_bytes += pasts.emplace_back(sizes.past_bytes());
        presents.push_back({{.usage = sizes.usage, .outcome_bytes = sizes.outcome_bytes}});
        present_bytes += presents.back().sizes.snapshot_bytes();
        content_bytes += sizes.content_bytes;
        versions_bytes_max = std::max(versions_bytes_max, sizes.versions_bytes);
    }
    DiskPlan plan{.is_short = true};
    const std::uint64_t capacity_bytes = disk.available_bytes + disk.replaceable_bytes;
    // A snapshot begins before the log has half the size of the data.
    const std::uint64_t log_bytes = present_bytes / 2 + log_segments_min * segment_bytes;
    const std::uint64_t spare_bytes =
        bytes_beyond(capacity_bytes, present_bytes + snapshot_reserve_bytes(presents) + log_bytes);
    // The past is in two snapshots at a time.
    const std::uint64_t budget_bytes = bytes_beyond(spare_bytes, segment_bytes) / 2;
    // Dropping versions can't be undone, and affects all nodes. So they stay on a disk that is too
    // small even without them, and a past that weighs little stays in any case.
    if (!stores.empty() && capacity_bytes > content_bytes + log_segments_min * segment_bytes) {
        const std::uint64_t level = past_bytes <= budget_bytes
                                        ? std::ranges::max(pasts) + budget_bytes - past_bytes
                                        : fair_level(pasts, budget_bytes);
        const std::uint64_t level_min =
            std::min(fair_level(pasts, segment_bytes / 2), segment_bytes / 2);
        // Versions give way only to writes, not to another program that fills the disk for a while.
        const std::uint64_t undisplaced_bytes = bytes_beyond(
            std::min(versions_bytes_max, disk.versions_bytes_max), 2 * disk.changed_bytes);
        plan.versions_bytes_max = std::max({level, level_min, undisplaced_bytes});
    }
    plan.past_bytes_max =
        std::min(plan.versions_bytes_max,
                 past_bytes_for_retry(stores, disk.available_bytes, segment_bytes / 2));
    if (do_writes_need_snapshot(disk, plan.past_bytes_max, segment_bytes)) {
        plan.versions_bytes_max = plan.past_bytes_max;
    }
    limit_log(log_limit_bytes(disk, stores, plan.past_bytes_max, segment_bytes), segment_bytes,
              plan);
    return plan;
}

}  // namespace cairn::server
