#include "server/store/snapshot/state_loader.h"

#include <string>

#include "fsm/legacy_encoding.h"
#include "fsm/work_limit.h"

namespace cairn::server {

bool StateLoader::step() {
    constexpr fsm::WorkLimit piece_bytes(1U << 20, 64);
    constexpr int pieces_per_step = 8;
    std::string piece;
    for (int i = 0; i < pieces_per_step && offset_ < reader_.content_bytes(); ++i) {
        error_ = error_text(reader_.read(offset_, piece_bytes.get(), piece), reader_);
        if (!error_.empty() || !loader_.feed(piece)) {
            return false;
        }
        offset_ += piece.size();
    }
    return offset_ < reader_.content_bytes();
}

std::optional<fsm::StateMachine> StateLoader::finish(fsm::LoadFailure& failure) {
    if (!error_.empty()) {
        failure = {error_};
        return std::nullopt;
    }
    std::optional<fsm::StateMachine> state = loader_.finish(failure);
    if (state && state->applied_index() != reader_.meta().last_included_index) {
        failure = {"the content is from index " + std::to_string(state->applied_index()) +
                   ", not from index " + std::to_string(reader_.meta().last_included_index)};
        return std::nullopt;
    }
    return state;
}

std::optional<fsm::StateMachine> load_state_machine(raft::SnapshotStore& store,
                                                    fsm::LoadFailure& failure) {
    raft::SnapshotFailure unreadable;
    const std::unique_ptr<raft::SnapshotReader> reader = store.open_latest(unreadable);
    if (!reader) {
        failure = {unreadable.detail};
        return std::nullopt;
    }
    return load_state_machine(*reader, failure);
}

std::optional<fsm::StateMachine> load_state_machine(raft::SnapshotReader& reader,
                                                    fsm::LoadFailure& failure) {
    StateLoader loader(reader);
    while (loader.step()) {
    }
    return loader.finish(failure);
}

std::string error_text(const raft::IoResult<void>& read, const raft::SnapshotReader& reader) {
    return read                      ? std::string()
           : reader.damage().empty() ? read.error().message()
                                     : reader.damage();
}

std::string legacy_store_name(const raft::SnapshotMeta& meta) {
    const auto& members = meta.configuration.details;
    return members.empty() ? "" : fsm::legacy::store_name_in(members.front().address);
}

}  // namespace cairn::server
