#include "server/node/resources/disk_monitor.h"

#include <algorithm>
#include <memory>
#include <utility>

#include <spdlog/spdlog.h>

#include "raft/core/quorum.h"
#include "server/base/duration.h"
#include "server/node/node_context.h"

namespace cairn::server {

DiskMonitor::DiskMonitor(const NodeContext& node, std::int64_t now_ns)
    : node_(node),
      options_(node.options.disk),
      log_writes_(options_.stall_ns),
      checks_(options_.snapshot_stall_ns),
      next_check_ns_(now_ns + options_.check_interval_ns),
      damage_count_(options_.was_damaged_at_start ? 1 : 0) {
    node.stores.for_each(
        [this](const Replica& replica) { damage_count_ += replica.is_damaged() ? 1 : 0; });
}

void DiskMonitor::tick(std::int64_t now_ns) {
    watch_stalls(now_ns);
    const bool is_damaged = node_.storage.log_state() != raft::LogState::intact;
    if (!std::exchange(is_log_damaged_, is_damaged) && is_damaged) {
        ++damage_count_;
        next_check_ns_ = now_ns;
    }
    rewrites_ = is_damaged ? rewrites_ : 0;
    warn_of_loss();
    if (options_.directory == nullptr) {
        return;
    }
    const bool was_short = node_.state.disk_plan.is_short;
    space_.tick(now_ns);
    if (node_.state.disk_plan.is_short && !was_short) {
        next_check_ns_ = now_ns;  // the check deletes older snapshots
    }
    if (now_ns >= next_check_ns_ && !is_checking_) {
        next_check_ns_ = now_ns + options_.check_interval_ns;
        begin_check();
    }
}

bool DiskMonitor::has_damage() const {
    return node_.storage.log_state() != raft::LogState::intact || is_directory_damaged_ ||
           std::ranges::any_of(node_.stores.awake(), [](const auto& each) {
               return each.second->replica()->snapshots().is_damaged();
           });
}

bool DiskMonitor::has_repair_failed() const {
    return has_failing_store_ || checks_.is_stalled() || !directory_error_.empty() || rewrites_ > 1;
}

bool DiskMonitor::can_peers_repair() const {
    const raft::Core& core = node_.metadata.core();
    const std::vector<raft::PeerStatus> peers = node_.transport.peers();
    return raft::has_quorum(core.configuration(), [&](raft::NodeId id) {
        const auto peer = std::ranges::find(peers, id, &raft::PeerStatus::id);
        return peer != peers.end() && peer->connected && node_.state.is_healthy(id);
    });
}

bool DiskMonitor::is_only_in_memory() const {
    return has_repair_failed() && has_damage() && !can_peers_repair();
}

// deploy/local-cluster.sh looks for "not stopping", and for the warning in may_stop().
void DiskMonitor::warn_of_loss() {
    const bool is_at_risk = is_only_in_memory();
    if (!std::exchange(has_warned_, is_at_risk) && is_at_risk) {
        spdlog::critical(
            "{}this node can't repair its files, and no majority can replace them: only its memory "
            "has the data, so don't kill it. "
            "Free some space or fix the disk, and it repairs them. Until then, save the data on "
            "another disk with: cairn backup FILE --consistency local --endpoint THIS_NODE",
            stopping_since_ns_ ? "not stopping: " : "");
    }
}

bool DiskMonitor::may_stop(std::int64_t now_ns) {
    // The next start can get the data from the others, so a slow repair isn't worth a kill.
    constexpr std::int64_t wait_with_peers_ns = 10 * ns_per_s;
    if (!stopping_since_ns_) {
        stopping_since_ns_ = next_check_ns_ = now_ns;
        last_check_ = check_count_ + (is_checking_ ? 2 : 1);
        has_warned_ = false;
    }
    const std::int64_t waited_ns = now_ns - *stopping_since_ns_;
    if (!has_damage()) {
        return (check_count_ >= last_check_ && !node_.storage.is_checking_log()) ||
               waited_ns > ns_per_s;
    }
    if (can_peers_repair() && (has_repair_failed() || waited_ns > wait_with_peers_ns)) {
        return true;
    }
    if (!std::exchange(is_stop_delayed_, true)) {
        spdlog::warn(
            "repairing the damaged files before shutting down; a second signal stops the node at "
            "once, and loses its data");
    }
    return false;
}

void DiskMonitor::watch_stalls(std::int64_t now_ns) {
    bool is_writing = false;
    has_failing_store_ = false;
    for (const auto& [id, store] : node_.stores.awake()) {
        is_writing = is_writing || store->replica()->node().persisting() != 0;
        has_failing_store_ = has_failing_store_ || store->replica()->snapshots().is_failing();
    }
    const StallDetector::Change change =
        log_writes_.observe(is_writing ? persisted_count_ + 1 : 0, now_ns);
    // The log has already said that the disk is full.
    if (change == StallDetector::Change::began && !node_.storage.is_full()) {
        spdlog::warn(
            "the disk is stalled: a write has been running for {} ms; this node can't lead until "
            "it completes",
            log_writes_.stalled_ns() / ns_per_ms);
    } else if (change == StallDetector::Change::ended) {
        spdlog::warn("the disk responds again after {} ms", log_writes_.stalled_ns() / ns_per_ms);
    }
    if (checks_.observe(is_checking_ ? check_count_ + 1 : 0, now_ns) ==
        StallDetector::Change::began) {
        spdlog::error("the disk of the snapshots has not responded for {} ms",
                      checks_.stalled_ns() / ns_per_ms);
    }
}

// The stores take turns. Each check looks for the snapshots of some stores, and reads a part of a
// few of those files.
void DiskMonitor::begin_check() {
    struct Checked {
        std::shared_ptr<raft::SnapshotStore> snapshots;
        std::uint64_t bytes = 0;
    };
    const std::size_t listed_stores = stopping_since_ns_ ? node_.stores.running().size() : 32;
    constexpr std::size_t read_stores = 2;
    const std::vector<HostedStore*>& running = node_.stores.running();
    std::map<fsm::StoreId, Checked> all;
    for (const std::size_t count : {listed_stores, read_stores}) {
        for (std::size_t i = 0; i < std::min(count, running.size()); ++i) {
            const HostedStore& store = *running[(check_count_ * count + i) % running.size()];
            all[store.id()] = {store.snapshots(),
                               count == read_stores ? options_.checked_snapshot_bytes : 0};
        }
    }
    node_.storage.check_log();
    const auto findings = std::make_shared<Findings>();
    const auto check = [findings, directory = options_.directory, all = std::move(all),
                        makes_room = node_.state.disk_plan.is_short] {
        findings->directory = directory->check_and_repair();
        for (const auto& [store, checked] : all) {
            const auto& [snapshots, bytes] = checked;
            std::string damage = snapshots->check_latest(bytes);
            // The directory has just proved to be this node's, so a missing folder may be created.
            // If that fails, the next snapshot reports it.
            if (findings->directory.error.empty() &&
                (!damage.empty() || snapshots->latest() == nullptr)) {
                const std::string path = store_directory_of(directory->path(), store);
                if (directory->files().exists(path) == raft::IoResult<bool>(false)) {
                    static_cast<void>(directory->files().create_directories(path));
                }
            }
            if (!damage.empty()) {
                findings->snapshot_damage[store] = std::move(damage);
            } else if (makes_room && snapshots->damaged().empty()) {
                snapshots->delete_older();  // another store's next snapshot may need the space
            }
        }
    };
    is_checking_ = node_.runner.run(check, [this, findings] { on_checked(*findings); });
}

void DiskMonitor::on_checked(const Findings& findings) {
    is_checking_ = false;
    ++check_count_;
    const auto& [damage, error, is_lost] = findings.directory;
    if (is_lost) {
        options_.on_lost(error);
        return;
    }
    const std::string last_error = std::exchange(directory_error_, error);
    is_directory_damaged_ = !damage.empty() && !error.empty();
    if (!damage.empty() && last_error.empty()) {
        ++damage_count_;
        spdlog::error("the data directory is damaged: {}", damage);
    }
    if (!error.empty()) {
        if (error != last_error) {
            spdlog::error("can't repair the data directory: {}; retrying", error);
        }
        return;  // a log without an identity would be of no use
    }
    if (!damage.empty()) {
        spdlog::warn("repaired the data directory's lock and identity");
    }
    for (const auto& [store, detail] : findings.snapshot_damage) {
        if (Replica* const replica = node_.stores.replica_of(store)) {
            replica->snapshots().on_damaged(detail);
        }
    }
    is_rewrite_due_ = is_log_damaged_;
}

void DiskMonitor::turn() {
    if (std::exchange(is_rewrite_due_, false) &&
        node_.storage.log_state() == raft::LogState::damaged && node_.stores.prepare_logs()) {
        ++rewrites_;
        node_.storage.rewrite_log(node_.stores.logs());
    }
}

std::uint64_t DiskMonitor::damage_count() const {
    std::uint64_t count = damage_count_;
    node_.stores.for_each(
        [&count](const Replica& replica) { count += replica.snapshots().statistics().damaged; });
    return count;
}

DiskState DiskMonitor::state() const {
    if (node_.storage.is_full()) {
        return v1::DiskReport::FULL;
    }
    return is_stalled() || is_failing() ? v1::DiskReport::FAILING : v1::DiskReport::HEALTHY;
}

bool DiskMonitor::is_failing() const {
    return has_failing_store_ || checks_.is_stalled() || is_log_damaged_ ||
           !directory_error_.empty();
}

}  // namespace cairn::server
