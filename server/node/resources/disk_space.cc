#include "server/node/resources/disk_space.h"

#include <algorithm>
#include <optional>

#include "server/node/node_context.h"

namespace cairn::server {

std::vector<StoreOnDisk> stores_on_disk(const StoreSet& stores) {
    std::vector<StoreOnDisk> all;
    stores.for_each([&all](const Replica& each) {
        all.push_back({each.sizes(),
                       each.snapshots().is_failing() && each.snapshots().incoming_bytes() == 0});
    });
    return all;
}

void DiskSpace::tick(std::int64_t now_ns) {
    if (const auto space = is_measuring_ ? node_.storage.take_space() : std::nullopt) {
        is_measuring_ = false;
        on_measured(*space, now_ns);
    }
    if (!is_measuring_ && is_due(now_ns)) {
        measure(now_ns);
    }
}

std::uint64_t DiskSpace::segment_bytes() const {
    return std::max<std::uint64_t>(node_.options.disk_history.log_bytes / 2, 1);
}

DiskSpace::SnapshotSizes DiskSpace::snapshot_sizes() const {
    SnapshotSizes sizes;
    for (const HostedStore* const store : node_.stores.running()) {
        const std::uint64_t latest_bytes = store->snapshots()->latest_bytes();
        sizes.latest_bytes += latest_bytes;
        sizes.growth_bytes +=
            std::max(store->replica()->snapshots().taking_bytes(), latest_bytes) - latest_bytes;
        sizes.other_bytes += store->snapshots()->other_bytes();
    }
    return sizes;
}

// Growing data needs larger snapshots, and those take space. Writers and snapshots that wait must
// notice space that gets free.
bool DiskSpace::is_due(std::int64_t now_ns) const {
    const MemoryUse& used = node_.state.used;
    const DiskPlan& plan = node_.state.disk_plan;
    const std::uint64_t step_bytes = (plan.is_short ? plan.segment_bytes : plan.free_bytes) / 16;
    const auto needs_space = [](const auto& each) {
        const SnapshotService& snapshots = each.second->replica()->snapshots();
        return snapshots.is_taking() || snapshots.awaits_space();
    };
    return now_ns >= next_measurement_ns_ ||
           (plan.is_short && std::ranges::any_of(node_.stores.awake(), needs_space)) ||
           used.blocked_writes > blocked_writes_ ||
           used.changed_bytes - std::min(used.changed_bytes, changed_bytes_) > step_bytes;
}

void DiskSpace::measure(std::int64_t now_ns) {
    is_measuring_ = true;
    next_measurement_ns_ = now_ns + node_.options.disk.check_interval_ns;
    blocked_writes_ = node_.state.used.blocked_writes;
    other_snapshot_bytes_ = node_.state.disk_plan.is_short ? snapshot_sizes().other_bytes : 0;
    node_.storage.measure_space();
}

void DiskSpace::on_measured(const raft::LogSpace& space, std::int64_t now_ns) {
    const MemoryUse& used = node_.state.used;
    DiskPlan& plan = node_.state.disk_plan;
    const bool is_short =
        is_disk_short(space.free_bytes, used.snapshot_bytes, node_.options.log_disk_bytes_max);
    node_.storage.set_reusable_bytes(
        log_reuse_.update(used.data_bytes, used.changed_bytes, now_ns));
    node_.storage.set_disk_short(is_short);
    if (is_short && !plan.is_short) {
        node_.storage.check_log();  // it deletes the files for reuse
        node_.stores.for_each([](Replica& replica) { replica.request_turn(); });
        other_snapshot_bytes_ = snapshot_sizes().other_bytes;
    }
    if (is_short) {
        plan = plan_shortage(space, now_ns);
    } else {
        plan = plan_ample_disk(space, used.snapshot_bytes, segment_bytes());
        changed_bytes_ = node_.state.used.changed_bytes;
        failing_since_ns_.reset();
    }
    plan.free_bytes = space.free_bytes;
    // Waiting can't help while snapshots fail. The log then fills up, and writers get an error.
    plan.log_used_bytes_max = failing_since_ns_ ? UINT64_MAX : plan.log_used_bytes_max;
    node_.storage.set_log_bytes_max(
        plan.log_bytes_max, failing_since_ns_ ? raft::LogLimit::hard : raft::LogLimit::soft);
}

DiskPlan DiskSpace::plan_shortage(const raft::LogSpace& space, std::int64_t now_ns) {
    const MemoryUse& used = node_.state.used;
    const SnapshotSizes snapshots = snapshot_sizes();
    // A file that was written or deleted meanwhile must not also count as free space.
    DiskUse disk{.available_bytes = space.free_bytes + used.history_disk_bytes +
                                    std::min(other_snapshot_bytes_, snapshots.other_bytes),
                 .replaceable_bytes = space.file_bytes + snapshots.latest_bytes,
                 .log_bytes = space.file_bytes,
                 .versions_bytes_max = node_.state.disk_plan.versions_bytes_max,
                 .snapshot_growth_bytes = snapshots.growth_bytes};
    disk.changed_bytes = used.changed_bytes - std::min(used.changed_bytes, changed_bytes_);
    changed_bytes_ = used.changed_bytes;
    disk.has_blocked_write = node_.state.has_blocked_write;
    // A failure counts only when its retry is near, because the shortage may pass.
    std::vector<StoreOnDisk> stores = stores_on_disk(node_.stores);
    const std::int64_t since_ns = failing_since_ns_.value_or(now_ns);
    changed_while_failing_bytes_ =
        failing_since_ns_ ? changed_while_failing_bytes_ + disk.changed_bytes : 0;
    disk.changed_while_failing_bytes = changed_while_failing_bytes_;
    failing_since_ns_ = std::ranges::any_of(stores, &StoreOnDisk::has_failed)
                            ? std::optional(since_ns)
                            : std::nullopt;
    for (StoreOnDisk& store : stores) {
        store.has_failed =
            store.has_failed && now_ns - since_ns >= node_.options.snapshots.retry_ns / 2;
    }
    return plan_short_disk(disk, stores, segment_bytes());
}

}  // namespace cairn::server
