#include "server/node/resources/disk_space.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "server/node/node_context.h"

namespace cairn::server {
namespace {

using SnapshotStores = std::vector<std::shared_ptr<raft::SnapshotStore>>;

// Returns nullopt if a figure is unknown, for example because the log has just renamed a file.
std::optional<DiskUse> measure_disk(const raft::DataDirectory& directory,
                                    const SnapshotStores& stores) {
    raft::FileSystem& files = directory.files();
    const std::optional<std::uint64_t> free_bytes = files.free_bytes(directory.wal_directory());
    const raft::IoResult<std::vector<std::string>> names = files.list(directory.wal_directory());
    if (!free_bytes || !names) {
        return std::nullopt;
    }
    DiskUse use;
    for (const std::string& name : *names) {
        const auto file =
            files.open(directory.wal_directory() + "/" + name, raft::FileSystem::OpenMode::read);
        const raft::IoResult<std::uint64_t> bytes = file ? (*file)->size() : file.error();
        if (!bytes) {
            return std::nullopt;
        }
        use.log_bytes += *bytes;
    }
    // A segment that was added or deleted meanwhile must not count both as log and as free space.
    const std::optional<std::uint64_t> later_bytes = files.free_bytes(directory.wal_directory());
    if (!later_bytes) {
        return std::nullopt;
    }
    use.available_bytes = std::min(*free_bytes, *later_bytes);
    use.replaceable_bytes = use.log_bytes;
    for (const std::shared_ptr<raft::SnapshotStore>& store : stores) {
        use.available_bytes += store->other_bytes();
        use.replaceable_bytes += store->latest() != nullptr ? store->latest()->content.bytes : 0;
    }
    return use;
}

}  // namespace

std::vector<StoreOnDisk> stores_on_disk(const StoreSet& stores) {
    std::vector<StoreOnDisk> all;
    stores.for_each([&all](const Replica& each) {
        all.push_back({each.sizes(),
                       each.snapshots().is_failing() && each.snapshots().incoming_bytes() == 0});
    });
    return all;
}

void DiskSpace::on_measured(std::uint64_t free_bytes) {
    const bool is_short = is_disk_short(free_bytes, node_.state.used.snapshot_bytes,
                                        node_.options.log_disk_bytes_max);
    node_.storage.set_reusable_bytes(log_reuse_.update(
        node_.state.used.data_bytes, node_.state.used.changed_bytes, node_.clock.steady_ns()));
    if (is_short != node_.state.disk_plan.is_short) {
        node_.state.disk_plan = {.is_short = is_short};
        node_.storage.set_disk_short(is_short);
        node_.storage.set_log_bytes_max(UINT64_MAX);
        if (is_short) {
            node_.stores.for_each([](Replica& replica) { replica.request_turn(); });
        }
    }
    if (!is_short) {
        changed_bytes_ = node_.state.used.changed_bytes;
        failing_since_ns_.reset();
    } else {
        measure_files();
    }
}

void DiskSpace::measure_files() {
    SnapshotStores stores;
    for (const HostedStore* const store : node_.stores.running()) {
        stores.push_back(store->snapshots());
    }
    const auto use = std::make_shared<std::optional<DiskUse>>();
    const auto measure = [use, directory = node_.options.disk.directory,
                          stores = std::move(stores)] { *use = measure_disk(*directory, stores); };
    is_measuring_ = node_.runner.run(measure, [this, use] {
        is_measuring_ = false;
        // Without a measurement, the last plan stays until the next check.
        if (const std::optional<DiskUse>& disk = *use; disk && node_.state.disk_plan.is_short) {
            make_plan(*disk);
        }
    });
}

void DiskSpace::make_plan(DiskUse disk) {
    const MemoryUse& used = node_.state.used;
    disk.available_bytes += used.history_disk_bytes;
    disk.changed_bytes = used.changed_bytes - std::min(used.changed_bytes, changed_bytes_);
    changed_bytes_ = used.changed_bytes;
    disk.has_blocked_write = node_.state.has_blocked_write;
    // A failure counts only when its retry is near, because the shortage may pass.
    std::vector<StoreOnDisk> stores = stores_on_disk(node_.stores);
    const std::int64_t now_ns = node_.clock.steady_ns();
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
    node_.state.disk_plan = plan_short_disk(disk, stores, node_.options.disk_history.log_bytes / 2);
    // While snapshots succeed, writes wait for them, and a burst must not count as a full disk.
    node_.storage.set_log_bytes_max(failing_since_ns_ ? node_.state.disk_plan.log_bytes_max
                                                      : UINT64_MAX);
}

}  // namespace cairn::server
