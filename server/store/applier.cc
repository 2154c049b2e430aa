#include "server/store/applier.h"

#include <algorithm>
#include <array>
#include <utility>

#include "server/store/apply_entry.h"

namespace cairn::server {

fsm::Output Applier::apply(const raft::Entry& entry) {
    began_ns_ = work_ == 0 ? clock_.steady_ns() : began_ns_;
    if (entry.index > prefetched_index_) {
        prefetch_from(entry.index);
    }
    if (entry.index > state_machine_.applied_index() + 1) {
        state_machine_.leap_to(entry.index);
        history_.skip_to(entry.index - 1, 0);
    }
    first_event_ = events_.size();
    fsm::Output output = apply_entry(entry, state_machine_, events_);
    history_.on_applied(entry.payload.view());
    constexpr std::size_t unit_bytes = 4096;
    work_ += 1 + events_.size() - first_event_ +
             (entry.payload.size() + output.value_bytes()) / unit_bytes;
    ++statistics_.applied_entries;
    // Entries that are applied again after a restart say nothing about the present.
    if (output.status == fsm::Status::store_full && output.kind != fsm::Output::Kind::none &&
        entry.index > recovered_index_) {
        ++statistics_.refused_as_full;
    }
    return output;
}

bool Applier::may_continue(const fsm::Output& output) const {
    const bool was_cheap = output.kind == fsm::Output::Kind::set;  // saves reading the clock
    return work_ < work_max_ && (was_cheap || clock_.steady_ns() - began_ns_ <= turn_ns_max);
}

std::vector<fsm::Event>& Applier::end_turn() {
    if (std::exchange(work_, 0) != 0) {
        statistics_.apply.observe(clock_.steady_ns() - began_ns_);
    }
    for (const fsm::Event& event : events_) {
        statistics_.changed_bytes += event.memory_bytes();
    }
    return events_;
}

void Applier::prefetch_from(raft::Index first) {
    std::array<std::string_view, fsm::StateMachine::prefetched_max> commands;
    prefetched_index_ = std::min(core_.commit_index(), first + commands.size() - 1);
    std::size_t count = 0;
    for (raft::Index index = first; index <= prefetched_index_; ++index) {
        commands[count++] = core_.log().at(index).payload.view();
    }
    state_machine_.prefetch(std::span(commands).first(count));
}

}  // namespace cairn::server
