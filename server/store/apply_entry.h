// Applies an entry of the Raft log to the state machine. Nodes and offline tools must do this in
// the same way, or their states would differ.
#pragma once

#include <string_view>
#include <vector>

#include "fsm/state_machine.h"
#include "raft/core/types.h"

namespace cairn::server {

// On the thread that owns `state`. See StateMachine::apply().
inline fsm::Output apply_entry(const raft::Entry& entry, fsm::StateMachine& state,
                               std::vector<fsm::Event>& events, bool is_awaited = true) {
    if (entry.kind == raft::EntryKind::no_op) {
        state.restart_leases(entry.stamp_ns);
    }
    const bool is_command = entry.kind == raft::EntryKind::command;
    return state.apply(entry.index, entry.stamp_ns,
                       is_command ? entry.payload.view() : std::string_view(), events, is_awaited);
}

}  // namespace cairn::server
