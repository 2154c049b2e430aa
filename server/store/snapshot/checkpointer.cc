#include "server/store/snapshot/checkpointer.h"

#include <utility>

namespace cairn::server {

double Checkpointer::fill() const {
    return static_cast<double>(replay_bytes_) /
           (log_per_data_ * static_cast<double>(state_.sizes().usage.bytes) + 1);
}

bool Checkpointer::is_possible(raft::Index snapshot_index) const {
    // The log goes on growing while a snapshot is written. If that is too slow, writers must wait.
    constexpr double fill_max = 2;
    // The indexes leap after an inherited state, so a replay couldn't tell that entries are
    // missing.
    const bool has_own_snapshot = snapshot_index > node_.core().configuration().inherited_index;
    return can_read_log_ && has_own_snapshot && fill() < fill_max &&
           trimmer_.continues(snapshot_index) && storage_.log_state() == raft::LogState::intact;
}

void Checkpointer::begin(const SnapshotPreparation& preparation) {
    if (!std::exchange(is_running_, true)) {
        procedures_.spawn(run(preparation));
    }
}

Procedure<> Checkpointer::run(SnapshotPreparation preparation) {
    const raft::Index index = state_.summary().applied_index();
    // Releases with cluster version 22 can't rebuild the history from the log, so sync it first.
    preparation.begin();
    co_await procedures_.next_turn();  // after a wait, another turn follows and writes the record
    co_await procedures_.until(
        [&] { return !preparation.is_running() && node_.core().log().stable_index() >= index; });
    is_running_ = false;
    if (storage_.log_state() == raft::LogState::intact) {  // a repair needs the entries in memory
        node_.checkpoint(index);
        trimmer_.on_checkpoint(index);
    }
}

}  // namespace cairn::server
