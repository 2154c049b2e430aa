#include "server/store/snapshot/log_trimmer.h"

#include <algorithm>
#include <limits>

#include "raft/core/invariant.h"
#include "server/store/write/admission.h"

namespace cairn::server {

namespace {

SnapshotLimits fitted_to_memory(SnapshotLimits limits) {
    const std::size_t bytes = limits.log_memory_bytes_max;
    limits.kept_bytes_max = std::min(limits.kept_bytes_max, bytes / 32);
    limits.entries_kept =
        std::min<std::uint64_t>(limits.entries_kept, bytes / 32 / entry_memory_bytes);
    return limits;
}

// Where the log can begin in memory.
raft::Index free_target(const raft::Log& log, const SnapshotLimits& limits,
                        raft::Index freeable_index, std::size_t bytes_max) {
    if (freeable_index < log.base().index) {
        return freeable_index;
    }
    const raft::Index covered = std::min(freeable_index, log.last_index());
    return std::max(
        covered - std::min({covered, limits.entries_kept, bytes_max / 2 / entry_memory_bytes}),
        log.back_from(covered, std::min(limits.kept_bytes_max, bytes_max / 2)));
}

}  // namespace

LogTrimmer::LogTrimmer(raft::Node& node, raft::Storage& storage, const SnapshotLimits& limits,
                       raft::Index snapshot_index)
    : node_(node), storage_(storage), limits_(fitted_to_memory(limits)) {
    // The disk may still have entries from before the snapshot, which every start would read.
    // A base that may still move down must not be released.
    if (snapshot_index != 0 && !node.core().may_leap()) {
        trim_to_ = snapshot_index;
    }
    if (const raft::Log& log = node.core().log(); log.first_stored_index() < log.first_index()) {
        checkpoint_index_ = log.base().index;
    }
    if (log_memory_bytes(node.core().log()) > limits.log_memory_bytes_max) {
        shed_until_ = node.core().log().last_index();
    }
}

void LogTrimmer::plan(raft::Index snapshot_index) {
    trim_to_ = free_target(node_.core().log(), limits_, freeable_index(snapshot_index), SIZE_MAX);
}

void LogTrimmer::on_checkpoint(raft::Index index) {
    checkpoint_index_ = index;
    trim_to_ =
        std::max(trim_to_.value_or(0), free_target(node_.core().log(), limits_, index, SIZE_MAX));
}

bool LogTrimmer::continues(raft::Index snapshot_index) const {
    return freeable_index(snapshot_index) == snapshot_index ||
           node_.core().log().first_stored_index() <= snapshot_index + 1;
}

void LogTrimmer::shrink(raft::Index snapshot_index, std::size_t kept_bytes_max) {
    const raft::Log& log = node_.core().log();
    const raft::Index target =
        free_target(log, limits_, freeable_index(snapshot_index), kept_bytes_max);
    if (std::min(target, log.stable_index()) > log.base().index) {
        trim_to_ = target;
    }
}

void LogTrimmer::release_until(raft::Index index, std::int64_t now_ns) {
    // The node asks with every tick until the disk has done it. One job for each request would keep
    // a slow disk behind for good. A rare repetition covers a release that has failed.
    constexpr std::int64_t repeat_interval_ns = 10'000'000'000;
    if (index <= released_index_ && now_ns - released_at_ns_ < repeat_interval_ns) {
        return;
    }
    released_at_ns_ = now_ns;
    released_index_ = std::max(released_index_, index);
    node_.compact(0, index + 1);
    storage_.release(node_.core().options().group, index + 1);
}

bool LogTrimmer::turn(raft::Index snapshot_index, raft::Index sent_index, std::int64_t now_ns) {
    const raft::Log& log = node_.core().log();
    const raft::Index freeable = freeable_index(snapshot_index);
    kept_since_ns_ = keeps_on_disk_ ? kept_since_ns_ : now_ns;
    if (keeps_on_disk_ && !trim_to_ && now_ns >= next_release_ns_) {
        next_release_ns_ = now_ns + limits_.resend_ns;
        trim_to_ = std::min(log.base().index, freeable);
    }
    // Entries that this node's own disk didn't have at the last trim must not slow down writers.
    if (!trim_to_ && log_memory_bytes(log, 0, std::min(freeable, log.stable_index())) >
                         limits_.log_memory_bytes_max / 8) {
        shrink(snapshot_index, SIZE_MAX);
    }
    RAFT_ASSERT(trim_to_.value_or(0) <= freeable);
    if (trim_to_ && trim(snapshot_index, first_needed(*trim_to_, sent_index, now_ns))) {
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
    const raft::Index freeable = freeable_index(snapshot_index);
    const std::size_t bytes =
        log.bytes_after(std::clamp(freeable, log.base().index, applied)) - log.bytes_after(applied);
    const std::size_t memory_bytes = log_memory_bytes(log, freeable, applied);
    return std::max(static_cast<double>(bytes) / static_cast<double>(limits_.log_bytes_max),
                    static_cast<double>(memory_bytes) * 8 / 3 /
                        static_cast<double>(limits_.log_memory_bytes_max));
}

raft::Index LogTrimmer::first_needed(raft::Index trimmed_index, raft::Index sent_index,
                                     std::int64_t now_ns) const {
    const raft::Core& core = node_.core();
    const raft::Index first_stored = std::max(core.log().first_stored_index(), released_index_ + 1);
    raft::Index first = raft::index_max;
    // The member's last entry stays, too, because an append names the one before its own.
    const auto keep_after = [&](raft::Index index) {
        if (index < std::max(trimmed_index, core.log().base().index) && index + 1 >= first_stored) {
            first = std::min(first, std::max(index, first_stored));
        }
    };
    keep_after(sent_index);
    for (const raft::Progress& member : core.progress()) {
        if (member.state != raft::Progress::State::snapshot && waits_for(member, now_ns)) {
            keep_after(member.state == raft::Progress::State::probe ? member.next_index - 1
                                                                    : member.match_index);
        }
    }
    return storage_.is_full() ? raft::index_max : first;
}

// A member that is catching up from the disk or a snapshot would lose much work by a short outage.
bool LogTrimmer::waits_for(const raft::Progress& member, std::int64_t now_ns) const {
    const std::int64_t heard_ns = node_.last_heard_ns(member.id);
    const bool is_catching_up = heard_ns > kept_since_ns_ && keeps_on_disk_;
    return heard_ns != 0 &&
           (is_catching_up ? now_ns - heard_ns < limits_.give_up_ns
                           : !member.is_unreachable && now_ns - heard_ns < limits_.keep_log_ns);
}

// Freeing many entries takes long, so each turn frees some. Returns whether more are left.
bool LogTrimmer::trim(raft::Index snapshot_index, raft::Index first_needed) {
    const raft::Log& log = node_.core().log();
    const raft::Index before = log.base().index;
    const raft::Index first_stored =
        node_.compact(std::min(*trim_to_, before + limits_.trimmed_per_turn_max),
                      std::min(first_needed, snapshot_index + 1));
    // A start needs all entries after the snapshot, even if members can't get them.
    const raft::Index first_kept = std::min(first_stored, snapshot_index + 1);
    keeps_on_disk_ = first_kept <= std::min(log.base().index, snapshot_index);
    const bool has_more = log.base().index > before && log.base().index < *trim_to_;
    if (!has_more) {
        trim_to_.reset();
        storage_.release(node_.core().options().group, first_kept);
    }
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
