#include "server/node/resources/store_memory.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include <spdlog/spdlog.h>

#include "server/base/byte_size.h"
#include "server/base/duration.h"
#include "server/budget/fair_share.h"

namespace cairn::server {

// Returns UINT64_MAX while the stores fit. Otherwise it frees a little more than it must, so that
// this isn't needed again at once. A store keeps to the limit by itself, in its own time.
template <class SizeOf>
std::uint64_t StoreMemory::level_of(std::uint64_t limit, const SizeOf& size_of) const {
    std::vector<std::uint64_t> sizes;
    node_.stores.for_each([&](const Replica& replica) {
        sizes.push_back(std::min<std::uint64_t>(size_of(replica), limit));
    });
    return std::reduce(sizes.begin(), sizes.end()) <= limit
               ? UINT64_MAX
               : fair_level(std::move(sizes), limit - limit / 64);
}

fsm::Limits StoreMemory::set_limits(const MemberLimits& members) {
    limits_ = members.wanted({});
    return members.wanted(node_.metadata.limits());
}

void StoreMemory::turn(std::int64_t steady_ns) {
    if (node_.state.used.event_bytes > node_.options.history.bytes_max) {
        const std::uint64_t level =
            level_of(node_.options.history.bytes_max,
                     [](const Replica& replica) { return replica.sizes().event_bytes; });
        node_.stores.for_each([level](Replica& replica) {
            if (replica.sizes().event_bytes > level) {
                replica.shrink_history(level);
            }
        });
    }
    const MemoryUse& used = node_.state.used;
    const bool has_too_much = used.versions_bytes > limits_.versions_bytes_max ||
                              used.outcomes > limits_.outcomes_max ||
                              used.outcome_bytes > limits_.outcome_bytes_max;
    // A disk can stay short for long, so it causes fewer visits of all stores.
    const bool crowds_disk = steady_ns >= next_disk_check_ns_ &&
                             (used.versions_bytes > past_bytes_max_ || node_.storage.is_full());
    if ((has_too_much || crowds_disk || !evictions_.empty()) && steady_ns >= next_check_ns_) {
        next_disk_check_ns_ = steady_ns + 100 * ns_per_ms;
        next_check_ns_ = steady_ns + 20 * ns_per_ms;
        evict(steady_ns);
    }
}

void StoreMemory::evict(std::int64_t steady_ns) {
    const auto versions = [](const Replica& each) { return each.sizes().versions_bytes; };
    const auto outcomes = [](const Replica& each) { return each.sizes().outcomes; };
    const auto outcome_bytes = [](const Replica& each) { return each.sizes().outcome_bytes; };
    const fsm::Limits& limits = limits_;
    const fsm::Limits level{.versions_bytes_max = std::min(
                                level_of(limits.versions_bytes_max, versions), past_bytes_max_),
                            .outcomes_max = level_of(limits.outcomes_max, outcomes),
                            .outcome_bytes_max = level_of(limits.outcome_bytes_max, outcome_bytes)};
    const bool lacks_outcomes =
        std::min(level.outcomes_max, level.outcome_bytes_max) != UINT64_MAX ||
        node_.storage.is_full();
    std::erase_if(evictions_, [this](const auto& each) {
        const Replica* const replica = node_.stores.replica_of(each.first);
        return replica == nullptr || !replica->leads() ||
               replica->summary().applied_index() >= each.second;
    });
    node_.stores.for_each([&](Replica& replica) {
        const fsm::StateMachine* const data = replica.state().data();
        // Results expire only with an entry, which an idle store doesn't get.
        const bool has_expired = lacks_outcomes && data != nullptr &&
                                 !data->kept().outcomes().empty() &&
                                 data->kept().outcomes().begin()->second.deadline_ns <=
                                     replica.node().log_time_ns(steady_ns);
        const bool has_too_much = versions(replica) > level.versions_bytes_max ||
                                  outcomes(replica) > level.outcomes_max ||
                                  outcome_bytes(replica) > level.outcome_bytes_max;
        if ((!has_expired && !has_too_much) || !replica.may_propose() ||
            evictions_.contains(replica.id())) {
            return;
        }
        v1::Command command;
        fsm::encode_limits(level, *command.mutable_evict());
        if (replica.writes().propose_internal(command.SerializeAsString(), steady_ns)) {
            evictions_[replica.id()] = replica.core().log().last_index();
            replica.request_turn();
            warn_of_short_disk(replica, steady_ns);
        }
    });
}

void StoreMemory::warn_of_short_disk(const Replica& replica, std::int64_t steady_ns) {
    if (replica.sizes().versions_bytes > past_bytes_max_ && steady_ns >= next_warning_ns_) {
        next_warning_ns_ = steady_ns + 60 * ns_per_s;
        spdlog::warn(
            "{} is nearly full: dropping old versions of values, so that no store has more than {} "
            "and its snapshots fit; free some space or enlarge the disk",
            is_limit_of_peer_ ? "the disk of another node" : "the disk",
            byte_size_text(past_bytes_max_));
    }
}

void StoreMemory::tick(std::int64_t steady_ns) {
    replace_large_snapshots(steady_ns);
    // The list of old entries can name every store, and changes only with a check of the disk.
    const DiskPlan& disk = node_.state.disk_plan;
    const bool may_hold_writers =
        node_.storage.used_bytes() + disk.segment_bytes > disk.log_used_bytes_max;
    if (steady_ns >= next_release_ns_ || has_old_entries_ || may_hold_writers) {
        next_release_ns_ = steady_ns + node_.options.disk.check_interval_ns / 4;
        release_old_entries();
    }
    // The stores are visited once for each step by which their logs have changed.
    const std::uint64_t step_bytes = node_.options.snapshots.log_memory_bytes_max / 256;
    const std::uint64_t log_bytes = node_.state.used.log_bytes;
    if (log_bytes <= log_due_bytes() &&
        std::max(log_bytes, seen_log_bytes_) - std::min(log_bytes, seen_log_bytes_) < step_bytes) {
        return;
    }
    seen_log_bytes_ = log_bytes;
    // The entries before a snapshot spare a member that was away for a moment another one.
    const auto kept = [](const Replica& each) {
        return log_memory_bytes(each.core().log(), 0, each.snapshots().freeable_index());
    };
    const std::uint64_t level = level_of(node_.options.snapshots.log_memory_bytes_max / 16, kept);
    node_.state.largest_log_bytes = 0;
    node_.stores.for_each([&](Replica& replica) {
        node_.state.largest_log_bytes = std::max<std::uint64_t>(
            node_.state.largest_log_bytes, log_memory_bytes(replica.core().log()));
        if (kept(replica) > level) {
            replica.snapshots().shrink_log(level);
        }
    });
    shorten_logs();
}

// A start loads all snapshots before it applies the logs. So deleted values take memory
// again, which other stores may be using by now, or which the next start may not have.
void StoreMemory::replace_large_snapshots(std::int64_t steady_ns) {
    // The delay saves the snapshots of a deletion in steps, and of data that is written again.
    constexpr std::int64_t delay_ns = 5 * ns_per_s;
    constexpr std::uint64_t deleted_bytes_min = std::uint64_t{8} << 20U;
    const MemoryUse& used = node_.state.used;
    const bool has_shrunk = used.peak_data_bytes > used.data_bytes / 2 * 3 + deleted_bytes_min;
    shrunk_since_ns_ =
        has_shrunk ? std::optional(shrunk_since_ns_.value_or(steady_ns)) : std::nullopt;
    const auto is_too_much = [](std::uint64_t peak, std::uint64_t bytes) {
        return peak - peak / 16 > bytes;
    };
    if (steady_ns - shrunk_since_ns_.value_or(steady_ns) >= delay_ns ||
        is_too_much(used.peak_data_bytes, std::max(node_.state.data_bytes_max, used.data_bytes))) {
        node_.stores.for_each([&](Replica& replica) {
            SnapshotService& snapshots = replica.snapshots();
            if (!snapshots.is_taking() &&
                is_too_much(snapshots.peak_data_bytes(), replica.sizes().usage.bytes)) {
                snapshots.take_including(replica.summary().applied_index());
            }
        });
    }
}

// A single store keeps old segments only for a member, and can free them without a new snapshot.
void StoreMemory::release_old_entries() {
    const bool is_alone = node_.stores.running().size() == 1;
    const raft::OldEntries old = node_.storage.old_entries();
    // Snapshots of all the data must not cost more than the log that they free.
    std::uint64_t disk_bytes_max =
        std::max(node_.options.log_disk_bytes_max, node_.state.used.data_bytes);
    if (old.log_bytes > disk_bytes_max) {
        node_.stores.for_each(
            [&](const Replica& each) { disk_bytes_max += each.snapshots().long_log_bytes(); });
    }
    // A log must get shorter before it lacks the space for its next segments, whatever that costs.
    const bool nears_limit =
        old.log_bytes + node_.options.disk_history.log_bytes > node_.state.disk_plan.log_bytes_max;
    has_old_entries_ = nears_limit || old.log_bytes > disk_bytes_max;
    if (has_old_entries_) {
        for (const auto& [group, last_index] : old.last_index) {
            if (Replica* const replica = node_.stores.replica_of(group)) {
                SnapshotService& snapshots = replica->snapshots();
                snapshots.release_log_until(is_alone && !nears_limit
                                                ? std::min(last_index, snapshots.last_index())
                                                : last_index);
            }
        }
    }
}

// Each store watches its own log. Together they can still fill the memory.
void StoreMemory::shorten_logs() {
    const std::size_t due_bytes = log_due_bytes();
    if (node_.stores.running().size() == 1 || node_.state.used.log_bytes <= due_bytes) {
        return;
    }
    std::vector<std::pair<std::size_t, Replica*>> logs;  // the bytes that each replica could free
    std::size_t bytes = 0;
    node_.stores.for_each([&](Replica& replica) {
        if (!replica.snapshots().is_taking()) {
            bytes += logs.emplace_back(log_memory_bytes(replica.core().log(),
                                                        replica.snapshots().freeable_index(),
                                                        replica.core().handed_out_commit()),
                                       &replica)
                         .first;
        }
    });
    std::ranges::sort(logs, std::greater(),
                      [](const auto& each) { return std::pair(each.first, each.second->id()); });
    for (auto next = logs.begin(); next != logs.end() && bytes > due_bytes;
         bytes -= next++->first) {
        next->second->snapshots().free_log_memory();
    }
}

}  // namespace cairn::server
