#include "server/node/resources/disk_plan.h"

#include <vector>

#include <doctest/doctest.h>

#include "server/node/resources/blocked_writes.h"
#include "server/node/resources/log_reuse.h"

namespace cairn::server {
namespace {

constexpr std::uint64_t mib = std::uint64_t{1} << 20U;

StoreOnDisk store_of(std::uint64_t values_mib, std::uint64_t versions_mib,
                     bool has_failed = false) {
    StoreOnDisk store{.sizes = {}, .has_failed = has_failed};
    store.sizes.usage.bytes = store.sizes.content_bytes = values_mib * mib;
    store.sizes.versions_bytes = versions_mib * mib;
    return store;
}

std::uint64_t past_mib_max(std::uint64_t available_mib, std::uint64_t replaceable_mib,
                           const std::vector<StoreOnDisk>& stores,
                           std::uint64_t changed_mib = 100) {
    const DiskUse disk{available_mib * mib, replaceable_mib * mib, changed_mib * mib};
    return plan_short_disk(disk, stores, 16 * mib).past_bytes_max / mib;
}

TEST_CASE("disk plan: the past stays while two snapshots with it fit") {
    CHECK(past_mib_max(400, 200, {store_of(75, 100)}) >= 100);
}

TEST_CASE("disk plan: the past shrinks until two snapshots and the log fit") {
    const std::uint64_t past_mib = past_mib_max(110, 200, {store_of(75, 100)});
    CHECK(past_mib > 16);
    CHECK(2 * (75 + past_mib) + 75 / 2 + 64 <= 310);
}

TEST_CASE("disk plan: the store with the largest past gives way first") {
    const std::uint64_t past_mib = past_mib_max(110, 200, {store_of(70, 100), store_of(5, 5)});
    CHECK(past_mib > 5);
    CHECK(past_mib < 100);
}

TEST_CASE("disk plan: the past stays if dropping it can't help") {
    CHECK(past_mib_max(0, 120, {store_of(75, 100, true)}) >= 100);
}

TEST_CASE("disk plan: a small past stays on a disk that another program fills") {
    CHECK(past_mib_max(0, 80, {store_of(1, 4, true)}) >= 4);
}

TEST_CASE("disk plan: after a failed snapshot, the next one fits into the available space") {
    CHECK(past_mib_max(30, 1000, {store_of(10, 100, true)}) < 20);
}

TEST_CASE("disk plan: a failed snapshot costs versions only if writes need it") {
    const std::vector<StoreOnDisk> stores{store_of(10, 100, true)};
    DiskUse disk{.available_bytes = 30 * mib, .replaceable_bytes = 1000 * mib};
    const auto keeps_versions = [&] {
        return plan_short_disk(disk, stores, 16 * mib).versions_bytes_max >= 100 * mib;
    };
    disk.changed_while_failing_bytes = 1 * mib;
    CHECK(keeps_versions());
    disk.changed_while_failing_bytes = 4 * mib;
    CHECK_FALSE(keeps_versions());
    disk.available_bytes = 15 * mib;  // the log can't take any of that
    CHECK(keeps_versions());
    disk.has_blocked_write = true;
    CHECK_FALSE(keeps_versions());
}

TEST_CASE("disk plan: the past gives way only as fast as the stores write") {
    CHECK(past_mib_max(110, 200, {store_of(75, 100)}, 0) == 100);
    CHECK(past_mib_max(110, 200, {store_of(75, 100)}, 1) == 98);
}

TEST_CASE("disk plan: frequent plans let as many versions give way as rare ones") {
    const std::vector<StoreOnDisk> stores{store_of(75, 100)};
    DiskUse disk{110 * mib, 200 * mib, mib};
    for (int count = 0; count < 10; ++count) {
        disk.versions_bytes_max = plan_short_disk(disk, stores, 16 * mib).versions_bytes_max;
    }
    CHECK(disk.versions_bytes_max == 80 * mib);
}

TEST_CASE("disk plan: writers wait a whole segment before the limit of the log") {
    const DiskPlan plan = plan_ample_disk({200 * mib, 32 * mib}, 50 * mib, 16 * mib);
    CHECK(plan.log_bytes_max == 132 * mib);
    CHECK(plan.log_used_bytes_max == 112 * mib);
    CHECK(plan_ample_disk({}, 50 * mib, 16 * mib).log_used_bytes_max == UINT64_MAX);
}

TEST_CASE("disk plan: the failed snapshot of a tiny store costs the others no versions") {
    for (const std::uint64_t versions_mib : {0U, 3U}) {
        CHECK(past_mib_max(2, 1000, {store_of(0, versions_mib, true), store_of(30, 30)}, 0) >= 30);
    }
}

TEST_CASE("blocked writes: a refusal counts for a minute, even if the log has room again") {
    NodeState node;
    BlockedWrites blocked;
    blocked.turn(node, 0);
    CHECK_FALSE(blocked.has_any(0));

    ++node.used.blocked_writes;  // one that is only held back
    blocked.turn(node, 0);
    CHECK(blocked.has_any(1 * ns_per_s));
    CHECK_FALSE(blocked.has_any(3 * ns_per_s));

    ++node.used.blocked_writes;
    node.lacks_disk_room = true;
    blocked.turn(node, 10 * ns_per_s);
    ++node.used.blocked_writes;
    node.lacks_disk_room = false;
    blocked.turn(node, 11 * ns_per_s);
    CHECK(blocked.has_any(69 * ns_per_s));
    CHECK_FALSE(blocked.has_any(71 * ns_per_s));
}

TEST_CASE("disk plan: the log leaves the space for the next snapshots, if that can help") {
    const auto log_mib_max = [](std::uint64_t available_mib, const std::vector<StoreOnDisk>& all) {
        const DiskUse disk{.available_bytes = available_mib * mib,
                           .replaceable_bytes = 600 * mib,
                           .log_bytes = 100 * mib};
        return plan_short_disk(disk, all, 16 * mib).log_bytes_max / mib;
    };
    CHECK(log_mib_max(700, {store_of(500, 0)}) <= 300);
    CHECK(log_mib_max(700, {store_of(500, 0)}) >= 250);
    CHECK(log_mib_max(700, {store_of(250, 0), store_of(250, 50)}) <= 250);
    CHECK(log_mib_max(500, {store_of(500, 60)}) == 64);
    CHECK(log_mib_max(400, {store_of(500, 0)}) == UINT64_MAX / mib);
}

TEST_CASE("disk plan: the log also leaves the space by which a snapshot in progress is larger") {
    const std::vector<StoreOnDisk> stores{store_of(500, 0)};
    DiskUse disk{
        .available_bytes = 700 * mib, .replaceable_bytes = 500 * mib, .log_bytes = 100 * mib};
    const std::uint64_t bytes_max = plan_short_disk(disk, stores, 16 * mib).log_bytes_max;
    disk.snapshot_growth_bytes = 50 * mib;
    CHECK(plan_short_disk(disk, stores, 16 * mib).log_bytes_max == bytes_max - 50 * mib);
}

TEST_CASE("log reuse: it follows the data and the recent writes, up to a limit") {
    LogReuse reuse;
    CHECK(reuse.update(400 * mib, 0, 0) == 0);
    CHECK(reuse.update(400 * mib, 100 * mib, 10 * ns_per_s) == 100 * mib);
    CHECK(reuse.update(400 * mib, 900 * mib, 20 * ns_per_s) == 400 * mib);
    CHECK(reuse.update(4000 * mib, 900 * mib, 60 * ns_per_s) == 512 * mib);
    CHECK(reuse.update(4000 * mib, 900 * mib, 120 * ns_per_s) == 0);
}

}  // namespace
}  // namespace cairn::server
