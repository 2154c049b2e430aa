#include "server/node/catalog/first_state.h"

#include <algorithm>
#include <utility>

#include "fsm/command.h"
#include "fsm/state_editor.h"
#include "server/base/byte_size.h"

namespace cairn::server {

bool FirstState::load(raft::FileSystem& files, const std::string& path,
                      std::uint64_t data_bytes_max) {
    const auto refuse = [&](std::string why) {
        if (why.starts_with(path + ": ")) {
            why.erase(0, path.size() + 2);
        }
        refusal_ = {StoreOutcome::Refusal::invalid_backup,
                    "The upload is no intact backup: " + why + "."};
    };
    if (!reader_) {
        raft::SnapshotFailure failure;
        reader_ = raft::SnapshotReader::open(files, path, failure);
        if (!reader_ || reader_->meta().last_included_index >= raft::index_max / 2) {
            refuse(reader_ ? "its index is too large" : failure.detail);
            return false;
        }
        loader_ = std::make_unique<StateLoader>(*reader_);
    }
    const bool has_more = loader_->step();
    if (loader_->data_bytes() > data_bytes_max) {
        refusal_ = {StoreOutcome::Refusal::no_room,
                    "The backup needs more than " + byte_size_text(data_bytes_max) +
                        ", which is the store's quota or the cluster's free capacity. Raise the "
                        "quota (--max-bytes) if it has one, or delete values. A store keeps its "
                        "share until it has been replaced."};
    } else if (has_more) {
        return true;
    } else {
        Expected<fsm::StateMachine> state = loader_->finish();
        if (state) {
            state_ = std::move(*state);
        } else if (state.error().kind == Error::Kind::refused) {
            refusal_ = {StoreOutcome::Refusal::invalid_backup,
                        "This node can't read the backup: " + state.error().text + "."};
        } else {
            refuse(state.error().text);
        }
    }
    loader_.reset();
    reader_.reset();
    return false;
}

// One more entry brings the state up to this cluster's version.
void FirstState::prepare(const Plan& plan) {
    const bool is_restored = state_.applied_index() != 0;
    std::string command;
    fsm::encode_version(plan.version, plan.limits, state_, command);
    std::vector<fsm::Event> expired;
    state_.apply(state_.applied_index() + 1, state_.time_ns(), command, expired);
    fsm::StateEditor(state_).remove_stores([](const fsm::StoreEntry& /*store*/) { return true; });
    fsm::StateEditor(state_).set_store_name(plan.name);
    if (plan.suspension) {
        fsm::StateEditor(state_).set_suspension(*plan.suspension);
    }
    const std::int64_t now_ns = state_.time_ns();
    fsm::StateEditor(state_).set_tokens(
        plan.tokens ? plan.tokens->for_store(state_.applied_index(), now_ns, plan.tokens_time_ns)
                    : state_.tokens()->for_store(state_.applied_index(), now_ns,
                                                 std::max(now_ns, plan.tokens_time_ns)));

    meta_ = plan.meta;
    meta_.last_included_index = state_.applied_index();
    meta_.last_included_term = 1;
    meta_.last_included_stamp_ns = now_ns;
    if (is_restored || plan.is_name_used) {
        // The first leader then continues above all earlier indexes
        // (server/store/snapshot/new_cluster.h).
        fsm::StateEditor(state_).forget_history();
        meta_.configuration.inherited_index = meta_.last_included_index;
    }
}

bool FirstState::write(const Plan& plan, raft::SnapshotWriter& writer) {
    constexpr std::size_t step_bytes = std::size_t{1} << 20;
    raft::IoResult<void> written;
    if (!state_.snapshot_in_progress()) {
        prepare(plan);
        state_.begin_snapshot();
        written = writer.create(meta_);
    }
    std::string slice;
    const bool has_more = written && state_.read_snapshot(step_bytes, slice);
    written = written ? writer.append(slice) : written;
    if (written && has_more) {
        return true;
    }
    state_.end_snapshot();
    error_ = (written ? writer.commit() : written).error();
    return false;
}

}  // namespace cairn::server
