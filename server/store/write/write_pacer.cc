#include "server/store/write/write_pacer.h"

#include <algorithm>

namespace cairn::server {

void WritePacer::start_turn(std::int64_t now_ns, bool is_urgent) {
    does_large_wait_ = false;
    while (!large_entries_.empty() && !is_replicating(large_entries_.front(), now_ns, is_urgent)) {
        large_bytes_ -= large_entries_.front().bytes;
        last_large_index_ = large_entries_.front().index;
        large_entries_.pop_front();
    }
}

// Members that still lack the previous large entry don't count: they must not slow down the others.
bool WritePacer::is_replicating(LargeEntry& entry, std::int64_t now_ns, bool is_urgent) const {
    if (!core_.is_leader() || core_.term() != entry.term) {
        return false;
    }
    if (core_.commit_index() < entry.index) {
        return true;
    }
    if (entry.committed_ns == 0) {
        entry.committed_ns = now_ns;
    }
    return !is_urgent && now_ns - entry.committed_ns < limits_.straggler_ns &&
           std::ranges::any_of(
               core_.progress(),
               [&](const raft::Progress& member) {
                   return member.state == raft::Progress::State::replicate &&
                          member.match_index >= last_large_index_ &&
                          member.match_index < entry.index;
               });
}

WritePacer::Cost WritePacer::cost_of(fsm::TokenId owner, std::string_view command) const {
    const fsm::CommandCost cost = estimator_.cost_of(command);
    const std::size_t bytes = command.size() + cost.returned_bytes;
    return {.writer = {owner, limits_.is_large(bytes)},
            .bytes = bytes,
            .returned_bytes = cost.returned_bytes,
            .work = cost.operations +
                    (limits_.is_large(bytes) ? 0 : bytes / WriteLimits::work_unit_bytes)};
}

bool WritePacer::admits(const Cost& cost, std::string_view command) {
    // Other writes enter the log while the state is lent, so that leases are renewed in time.
    if (cost.returned_bytes > 0 && !estimator_.knows_values()) {
        return false;
    }
    if (!work_.admits(cost.writer, cost.work) || !log_room_.admits(cost.writer, command)) {
        return false;
    }
    if (!cost.writer.is_large) {
        return true;
    }
    does_large_wait_ = does_large_wait_ ||
                       (large_bytes_ != 0 && large_bytes_ + cost.bytes > limits_.large_bytes_max);
    return !does_large_wait_;
}

WriteBudget::Part WritePacer::take(const Cost& cost, std::string_view command, raft::Index index) {
    if (cost.writer.is_large) {
        large_entries_.push_back({index, core_.term(), cost.bytes});
        large_bytes_ += cost.bytes;
    }
    log_room_.take(cost.writer, command);
    estimator_.note(command, index);
    return work_.take(cost.writer, cost.work);
}

void WritePacer::forget_unproposed() {
    while (!large_entries_.empty() && large_entries_.back().index > core_.log().last_index()) {
        large_bytes_ -= large_entries_.back().bytes;
        large_entries_.pop_back();
    }
}

}  // namespace cairn::server
