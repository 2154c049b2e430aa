#include "server/store/write/admission.h"

#include <algorithm>

#include "fsm/command.h"
#include "fsm/transaction.h"

namespace cairn::server {
namespace {

// The queues of all stores together get twice the limits of one, so a full store leaves the others
// as much again. A store may take three times what then stays free; see fair_share().
constexpr std::size_t node_queue_factor = 2;
constexpr std::size_t store_queue_weight = 3;
// A node stops applying only if a snapshot's old values take more than a quarter of the log's
// memory. With less, the pause would free too little.
constexpr std::size_t excess_divisor = 4;
// The last fifth of the log is for light users, because no new period begins in it.
constexpr std::size_t light_reserve_divisor = 5;
// In one period a user takes at most a quarter of what is free, so that the memory lasts through
// several periods, until a snapshot has ended.
constexpr std::size_t period_share_divisor = 4;
// A user is light with less than half of the heaviest one's bytes. So equal floods are all heavy.
constexpr std::size_t light_user_divisor = 2;
// An eighth of the memory for a follower's log always counts as free. Light users then go on even
// if other stores have filled it.
constexpr std::size_t reported_free_divisor = 8;
// The last 32nd is for commands that store nothing. If snapshots fail for lack of disk space,
// deletes can make them fit.
constexpr std::size_t delete_reserve_divisor = 32;
// A report outlasts several lost ones, but not its sender's failure.
constexpr std::int64_t report_lifetime_ns = 10 * Admission::report_ns;
// A follower drops entries only if a snapshot would free more than half of the largest log.
// Otherwise it would wait for a snapshot that doesn't help.
constexpr std::size_t freeable_divisor = 2;

}  // namespace

std::size_t log_memory_bytes(const raft::Log& log, raft::Index after, raft::Index last) {
    after = std::clamp(after, log.base().index, log.last_index());
    last = std::clamp(last, after, log.last_index());
    return log.bytes_after(after) - log.bytes_after(last) + (last - after) * entry_memory_bytes;
}

Admission::Admission(const raft::Core& core, raft::Transport& transport, const StoreState& state,
                     const WriteQueueLimits& limits, std::size_t log_bytes_max)
    : core_(core),
      transport_(transport),
      state_(state),
      limits_(limits),
      log_bytes_max_(log_bytes_max),
      queued_(limits.held_max),
      queued_bytes_(limits.held_bytes_max),
      extra_bytes_(limits.extra_bytes_max()),
      work_(limits.work_max),
      large_bytes_(limits.large_bytes_max) {}

void Admission::start_turn(std::int64_t now_ns, const NodeState& node, const MemoryUse& own,
                           std::uint64_t log_disk_bytes) {
    const std::size_t whole = limits_.held_bytes_max;
    const std::size_t bytes =
        std::min(whole, fair_share(node.used.write_bytes - own.write_bytes,
                                   node_queue_factor * whole, store_queue_weight));
    queued_bytes_.set_max(bytes);
    queued_.set_max(bytes == whole ? limits_.held_max : limits_.held_max * bytes / whole);
    reserve_.update(
        node, own,
        core_.is_leader() && core_.log().matches(state_.summary().applied_index(), core_.term()));
    free_data_bytes_ =
        std::max(reserve_.free_bytes(),
                 node.data_bytes_max - std::min(node.used.data_bytes + node.used.unapplied_bytes,
                                                node.data_bytes_max));
    others_log_bytes_ = node.used.log_bytes - own.log_bytes;
    largest_log_bytes_ = node.largest_log_bytes;
    does_large_wait_ = false;
    // Writers are paced only within the last segment, when a snapshot has long been due.
    const DiskPlan& disk = node.disk_plan;
    disk_ = {disk.log_used_bytes_max - std::min(disk.log_used_bytes_max, log_disk_bytes),
             Capacity::nearly_full_divisor * disk.segment_bytes, true};
    // The limit can fall below the log's size. The writes under way must still fit then, because
    // the entry that drops old versions comes after them.
    spent_at_bytes_ = disk_.free_bytes > 0 ? UINT64_MAX : std::min(spent_at_bytes_, log_disk_bytes);
    is_disk_exhausted_ =
        disk_.free_bytes == 0 && log_disk_bytes - spent_at_bytes_ > disk.segment_bytes / 4 * 3;
    measure_logs(now_ns);
}

bool Admission::admit_queued(const Writer& writer, std::size_t bytes, Ticket& ticket) {
    if (!queued_.admits(writer, 1) || !queued_bytes_.admits(writer, bytes)) {
        return false;
    }
    ticket = {queued_.take(writer, 1), queued_bytes_.take(writer, bytes)};
    return true;
}

bool Admission::admit_extra(const Writer& writer, std::size_t bytes, Ticket& ticket) {
    const std::size_t memory_bytes = bytes + WriteQueueLimits::held_overhead_bytes;
    if (!extra_bytes_.admits(writer, memory_bytes)) {
        return false;
    }
    ticket = {SharedLimit::Part(), extra_bytes_.take(writer, memory_bytes)};
    return true;
}

Admission::Cost Admission::cost_of(fsm::TokenId owner, std::string_view command) const {
    const fsm::CommandCost cost = estimator_.cost_of(state_.data(), command);
    const std::size_t bytes = command.size() + cost.returned_bytes;
    // A flood leaves a quarter of the limit, so a transaction that counts as more would starve.
    const std::size_t operations_max =
        std::max<std::size_t>(limits_.work_max / 4, fsm::small_transaction_operations_max);
    return {.writer = {owner, limits_.is_large(bytes)},
            .bytes = bytes,
            .returned_bytes = cost.returned_bytes,
            .overhead_bytes = cost.overhead_bytes,
            .work = std::min(cost.operations, operations_max) +
                    (limits_.is_large(bytes) ? 0 : bytes / WriteQueueLimits::work_unit_bytes)};
}

bool Admission::admits(const Cost& cost, std::string_view command) {
    // Other writes enter the log while the state is lent, so that leases are renewed in time.
    if (cost.returned_bytes > 0 && state_.is_lent()) {
        return false;
    }
    if (!work_.admits(cost.writer, cost.work)) {
        return false;
    }
    if (log_.is_nearly_full() && !has_log_part(cost.writer, command)) {
        count_blocked_write();
        return false;
    }
    if (!cost.writer.is_large) {
        return true;
    }
    does_large_wait_ =
        does_large_wait_ ||
        (large_bytes_.used() != 0 && large_bytes_.used() + cost.bytes > limits_.large_bytes_max);
    return !does_large_wait_;
}

Admission::Ticket Admission::take(const Cost& cost, std::string& command, raft::Index index) {
    if (log_.is_nearly_full()) {
        const std::size_t bytes = command.size() + entry_memory_bytes;
        taken_bytes_[{cost.writer, fsm::needs_room(command)}] += bytes;
        heaviest_bytes_ = std::max(heaviest_bytes_, paced_bytes_[cost.writer.owner] += bytes);
        log_.free_bytes -= std::min(log_.free_bytes, bytes);
    }
    estimator_.note(command, index, state_.summary().applied_index());
    if (const std::uint64_t growth_bytes = command.size() + cost.overhead_bytes;
        growth_bytes > free_data_bytes_) {
        fsm::append_cluster_full(command);
    } else {
        free_data_bytes_ -= growth_bytes;
    }
    return {work_.take(cost.writer, cost.work),
            cost.writer.is_large
                ? large_bytes_.take(cost.writer, std::min<std::size_t>(cost.bytes, UINT32_MAX))
                : SharedLimit::Part()};
}

// ---- the memory of the log

void Admission::measure_logs(std::int64_t now_ns) {
    const std::size_t excess_bytes = state_.excess_bytes();
    const std::size_t used_bytes = log_memory_bytes(core_.log()) + excess_bytes + others_log_bytes_;
    log_ = {log_bytes_max_ - std::min(log_bytes_max_, used_bytes), log_bytes_max_};
    may_apply_ = log_.free_bytes > 0 || excess_bytes <= log_bytes_max_ / excess_divisor;
    if (disk_.is_nearly_full() && disk_.free_bytes < log_.free_bytes) {
        log_ = disk_;
    }
    if (!core_.is_leader()) {
        report_to_leader(log_, now_ns);
    } else if (const Capacity quorum = capacity_of_quorum(now_ns);
               quorum.is_nearly_full() &&
               (!log_.is_nearly_full() || quorum.free_bytes < log_.free_bytes)) {
        log_ = quorum;
    }
    has_plenty_ = log_.free_bytes > log_.bytes_max / light_reserve_divisor;
    const bool has_period_ended = now_ns - period_began_ns_ >= period_ns;
    if (!log_.is_nearly_full() || (has_plenty_ && has_period_ended)) {
        period_began_ns_ = now_ns;
        taken_bytes_.clear();
    }
    if (!log_.is_nearly_full()) {
        paced_bytes_.clear();
        heaviest_bytes_ = 0;
    }
}

void Admission::report_to_leader(const Capacity& own, std::int64_t now_ns) {
    const bool is_due = own.is_nearly_full() != sent_.capacity.is_nearly_full() ||
                        (own.is_nearly_full() && now_ns - sent_.time_ns >= report_ns);
    if (!is_due || core_.leader_id() == 0) {
        return;
    }
    v1::PeerNote note;
    note.mutable_log_room()->set_free_bytes(own.free_bytes);
    note.mutable_log_room()->set_bytes_max(own.bytes_max);
    note.mutable_log_room()->set_is_of_disk(own.is_of_disk);
    // A report that is lost is sent again, or the last one expires.
    transport_.send_application(core_.leader_id(), note.SerializeAsString());
    sent_ = {own, now_ns};
}

void Admission::on_report(raft::NodeId from, const v1::LogRoom& report, std::int64_t now_ns) {
    const std::size_t free_bytes_min =
        report.is_of_disk() ? 0 : report.bytes_max() / reported_free_divisor;
    const Capacity capacity{std::max(report.free_bytes(), free_bytes_min), report.bytes_max(),
                            report.is_of_disk()};
    commit_indexes_ = {commit_indexes_[1], core_.commit_index()};
    if (capacity.is_nearly_full()) {
        reports_[from] = {capacity, now_ns};
    } else {
        reports_.erase(from);
    }
}

// The fullest log in the quorum with the most capacity. A member that is behind or down reports
// nothing, but is of no use to a quorum.
Admission::Capacity Admission::capacity_of_quorum(std::int64_t now_ns) {
    if (reports_.empty()) {
        return {};
    }
    std::erase_if(reports_, [&](const auto& each) {
        return now_ns - each.second.time_ns > report_lifetime_ns;
    });
    const std::uint64_t free_bytes =
        raft::quorum_value(core_.configuration(), [&](raft::NodeId id) -> std::uint64_t {
            const auto member = std::ranges::find(core_.progress(), id, &raft::Progress::id);
            if (member == core_.progress().end() || member->match_index < commit_indexes_[0]) {
                return 0;
            }
            return reports_.contains(id) ? reports_.at(id).capacity.free_bytes : UINT64_MAX;
        });
    const auto found = std::ranges::find(
        reports_, free_bytes, [](const auto& each) { return each.second.capacity.free_bytes; });
    return found == reports_.end() ? Capacity() : found->second.capacity;
}

bool Admission::has_log_part(const Writer& writer, std::string_view command) const {
    const bool stores = fsm::needs_room(command);
    if (!stores && log_.is_of_disk) {
        return true;  // see DiskPlan::log_used_bytes_max
    }
    const std::size_t bytes = command.size() + entry_memory_bytes;
    const std::size_t reserved_bytes = stores ? log_.bytes_max / delete_reserve_divisor : 0;
    if (bytes + reserved_bytes > log_.free_bytes) {
        return false;
    }
    const auto taken = taken_bytes_.find({writer, stores});
    if (taken == taken_bytes_.end()) {
        return true;
    }
    // A log can stay nearly full through many snapshots, in which even a light user's bytes add up.
    const bool is_light = paced_bytes_.at(writer.owner) + bytes <=
                          std::max(log_.free_bytes, heaviest_bytes_ / light_user_divisor);
    return taken->second + bytes <=
           log_.free_bytes / (is_light && !has_plenty_ ? 1 : period_share_divisor);
}

// Uncommitted entries may need later entries in order to commit, and no snapshot frees them. If the
// memory is short, only the stores with the largest logs wait.
bool Admission::is_log_full() const {
    if (is_disk_exhausted_ && core_.log().matches(core_.commit_index(), core_.term())) {
        return true;
    }
    const std::size_t own_bytes = log_memory_bytes(core_.log());
    return own_bytes + others_log_bytes_ >= log_bytes_max_ &&
           log_memory_bytes(core_.log(), 0, core_.commit_index()) >
               std::min(std::max(own_bytes, largest_log_bytes_), log_bytes_max_) / freeable_divisor;
}

}  // namespace cairn::server
