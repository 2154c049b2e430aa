#include "server/store/applier.h"

#include <algorithm>
#include <utility>

#include "fsm/command_cost.h"
#include "fsm/state_editor.h"
#include "fsm/values/name_range.h"
#include "server/store/apply_entry.h"

namespace cairn::server {

namespace {

// Appends to `events`, and adds their size to `event_bytes`.
fsm::Output apply_and_count(const raft::Entry& entry, bool is_awaited, fsm::StateMachine& state,
                            std::vector<fsm::Event>& events, std::size_t& event_bytes) {
    if (entry.index > state.applied_index() + 1) {
        fsm::StateEditor(state).leap_to(entry.index);
    }
    const std::size_t first_event = events.size();
    fsm::Output output = apply_entry(entry, state, events, is_awaited);
    for (const fsm::Event& event : std::span(events).subspan(first_event)) {
        event_bytes += event.memory_bytes();
    }
    return output;
}

}  // namespace

bool Applier::prepare(const fsm::StateMachine& data, const raft::Entry& entry) {
    if (long_result_) {
        return true;
    }
    const bool is_command = entry.kind == raft::EntryKind::command;
    std::size_t values = fsm::work_of_entry(data, entry.stamp_ns,
                                            is_command ? entry.payload.view() : std::string_view(),
                                            lender_.short_values_max());
    if (entry.kind == raft::EntryKind::no_op) {  // it restarts etcd's leases
        values += data.values().usage_of_prefix(fsm::reserved_prefix).values;
    }
    if (!lender_.is_long(values)) {
        return true;
    }
    const auto result = std::make_shared<LongResult>();
    result->previous_index = data.applied_index();
    result->began_ns = clock_.steady_ns();
    lender_.submit(
        [entry, result](fsm::StateMachine& state) {
            result->output =
                apply_and_count(entry, true, state, result->events, result->event_bytes);
        },
        [this, result](bool is_valid) { long_result_ = is_valid ? result : nullptr; });
    return false;
}

fsm::Output Applier::apply(fsm::StateMachine& data, const raft::Entry& entry, bool is_awaited) {
    began_ns_ = work_ == 0 ? clock_.steady_ns() : began_ns_;
    const std::shared_ptr<LongResult> result = std::move(long_result_);
    if (entry.index > (result ? result->previous_index : data.applied_index()) + 1) {
        history_.skip_to(entry.index - 1, 0);
    }
    first_event_ = events_.size();
    fsm::Output output = result ? std::move(result->output)
                                : apply_and_count(entry, is_awaited, data, events_, event_bytes_);
    if (result) {
        events_ = std::move(result->events);
        event_bytes_ = result->event_bytes;
        began_ns_ = result->began_ns;
        work_ = work_max_;  // another event could reallocate all these
    }
    RAFT_ASSERT(entry.index <= core_.commit_index() && entry.index == data.applied_index());
    history_.on_applied(data, entry.payload.view());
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

std::size_t Applier::end_turn() {
    if (std::exchange(work_, 0) != 0) {
        statistics_.apply.observe(clock_.steady_ns() - began_ns_);
    }
    statistics_.changed_bytes += event_bytes_;
    return std::exchange(event_bytes_, 0);
}

raft::Index Applier::same_tokens_index(const fsm::TokenTable& tokens) {
    const std::int64_t expiry_ns = tokens.next_deadline_ns();
    raft::Index& index = same_tokens_index_;
    index = std::max(index, core_.handed_out_commit());
    for (const raft::Index last = std::min(core_.commit_index(), index + work_max_); index < last;
         ++index) {
        const raft::Entry& next = core_.log().at(index + 1);
        if ((expiry_ns != 0 && next.stamp_ns >= expiry_ns) ||
            (next.kind == raft::EntryKind::command &&
             !fsm::only_changes_data(next.payload.view()))) {
            break;
        }
    }
    return index;
}

}  // namespace cairn::server
