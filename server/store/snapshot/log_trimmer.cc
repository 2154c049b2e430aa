#include "server/store/snapshot/log_trimmer.h"

#include <algorithm>
#include <limits>

#include "server/store/write/log_room.h"

namespace cairn::server {

namespace {

SnapshotLimits fitted_to_memory(SnapshotLimits limits) {
    const std::size_t bytes = limits.log_memory_bytes_max;
    limits.kept_bytes_max = std::min(limits.kept_bytes_max, bytes / 32);
    limits.entries_kept =
        std::min<std::uint64_t>(limits.entries_kept, bytes / 32 / entry_memory_bytes);
    limits.kept_for_member_bytes_max = std::min(limits.kept_for_member_bytes_max, bytes / 16 * 15);
    return limits;
}

// Where the log can begin if no member needs more than what is always kept.
raft::Index free_target(const raft::Log& log, const SnapshotLimits& limits,
                        raft::Index snapshot_index, std::size_t bytes_max = SIZE_MAX) {
    const raft::Index covered = std::clamp(snapshot_index, log.base().index, log.last_index());
    return std::max(
        covered - std::min({covered, limits.entries_kept, bytes_max / 2 / entry_memory_bytes}),
        log.back_from(covered, std::min(limits.kept_bytes_max, bytes_max / 2)));
}

}  // namespace

LogTrimmer::LogTrimmer(raft::Node& node, raft::Storage& storage, const SnapshotLimits& limits,
                       raft::Index snapshot_index)
    : node_(node),
      storage_(storage),
      limits_(fitted_to_memory(limits)),
      log_bytes_due_(limits.log_bytes_max) {
    // The disk may still have entries from before the snapshot, which every start would read.
    // A base that may still move down must not be released.
    if (snapshot_index != 0 && !node.core().may_leap()) {
        trim_to_ = snapshot_index;
    }
    if (log_memory_bytes(node.core().log()) > limits.log_memory_bytes_max) {
        shed_until_ = node.core().log().last_index();
    }
}

void LogTrimmer::plan(raft::Index snapshot_index, raft::Index sent_index, std::int64_t now_ns,
                      std::size_t kept_bytes_max) {
    if (snapshot_index >= node_.core().log().base().index) {
        trim_to_ = target(snapshot_index, sent_index, now_ns, kept_bytes_max);
    }
}

bool LogTrimmer::turn(raft::Index snapshot_index, raft::Index sent_index, std::int64_t now_ns) {
    const raft::Log& log = node_.core().log();
    if (log_memory_bytes(log) + others_bytes_ <= limits_.log_memory_bytes_max / 2) {
        tight_since_ns_.reset();
    } else if (!tight_since_ns_) {
        tight_since_ns_ = now_ns;
    }
    // A tight log slows writers, so what members no longer need doesn't wait for the next snapshot.
    if (is_tight() && !trim_to_) {
        const raft::Index base = log.base().index;
        const raft::Index last = std::max(target(snapshot_index, sent_index, now_ns), base);
        if (last == free_target(log, limits_, snapshot_index)) {
            tight_since_ns_ = now_ns;  // only time that is due to a member counts against it
        }
        if (std::min(last, log.stable_index()) > base) {
            trim_to_ = last;
        }
    }
    if (trim_to_ && trim()) {
        return true;
    }
    if (shed_until_ != 0) {
        shed();
    }
    return false;
}

double LogTrimmer::fill(raft::Index snapshot_index) const {
    const raft::Core& core = node_.core();
    if (shed_until_ != 0 && core.has_more_committed()) {
        return 0;  // a snapshot would be out of date at once
    }
    if (!continues(snapshot_index)) {
        return std::numeric_limits<double>::infinity();
    }
    // A snapshot frees only what is applied, and the next has to wait for its end.
    const raft::Log& log = core.log();
    const raft::Index applied = core.handed_out_commit();
    const std::size_t bytes = log.bytes() - log.bytes_after(applied);
    const std::size_t memory_bytes = log_memory_bytes(log, snapshot_index, applied);
    return std::max(static_cast<double>(bytes) / static_cast<double>(log_bytes_due_),
                    static_cast<double>(memory_bytes) * 8 / 3 /
                        static_cast<double>(limits_.log_memory_bytes_max));
}

raft::Index LogTrimmer::target(raft::Index snapshot_index, raft::Index sent_index,
                               std::int64_t now_ns, std::size_t kept_bytes_max) const {
    const raft::Log& log = node_.core().log();
    raft::Index last = free_target(log, limits_, snapshot_index, kept_bytes_max);
    if (log_memory_bytes(log) + others_bytes_ > limits_.kept_for_member_bytes_max ||
        now_ns - tight_since_ns_.value_or(now_ns) >= LogRoom::patience_ns) {
        return last;
    }
    for (const raft::Progress& member : node_.core().progress()) {
        last = needs_log(member, now_ns) ? std::min(last, member.match_index) : last;
    }
    return std::min(last, sent_index);
}

bool LogTrimmer::needs_log(const raft::Progress& member, std::int64_t now_ns) const {
    if (gives_up_on(member.id)) {
        return false;
    }
    if (member.state == raft::Progress::State::replicate) {
        return is_heard(member.id, limits_.keep_log_ns, now_ns);
    }
    // A member whose log is full ignores entries, and is probed again and again.
    return member.state == raft::Progress::State::probe &&
           member.match_index >= node_.core().log().first_index() &&
           is_heard(member.id, limits_.resend_ns, now_ns);
}

bool LogTrimmer::gives_up_on(raft::NodeId member) const {
    return is_tight() && std::ranges::find(dispensable_, member) != dispensable_.end();
}

bool LogTrimmer::is_heard(raft::NodeId member, std::int64_t within_ns, std::int64_t now_ns) const {
    const std::int64_t heard_ns = node_.last_heard_ns(member);
    return heard_ns != 0 && now_ns - heard_ns < within_ns;
}

// Freeing many entries takes long, so each turn frees some. Returns whether more are left.
bool LogTrimmer::trim() {
    const raft::Log& log = node_.core().log();
    const raft::Index before = log.base().index;
    const raft::Index first_kept =
        node_.compact(std::min(*trim_to_, before + limits_.trimmed_per_turn_max));
    const bool has_more = log.base().index > before && log.base().index < *trim_to_;
    if (!has_more) {
        trim_to_.reset();
        storage_.release(node_.core().options().group, first_kept);
    }
    // If entries are kept, their size must not trigger the next snapshot right away.
    const std::size_t growth =
        limits_.log_bytes_max - std::min(limits_.log_bytes_max, limits_.kept_bytes_max);
    log_bytes_due_ = std::max(limits_.log_bytes_max, log.bytes() + growth);
    return has_more;
}

// The newest entries stay, for members that lack them.
void LogTrimmer::shed() {
    const raft::Log& log = node_.core().log();
    const auto has_more = [&] {
        return log.base().index < shed_until_ &&
               log_memory_bytes(log) > limits_.log_memory_bytes_max / 4;
    };
    const raft::Index applied = std::min(node_.core().handed_out_commit(), log.stable_index());
    while (log.base().index < applied && has_more()) {
        shed_index_ = node_.compact(log.base().index + 1) - 1;
    }
    shed_until_ = has_more() ? shed_until_ : 0;
}

}  // namespace cairn::server
