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
        last_read_ = with_damage(reader_.read(offset_, piece_bytes.get(), piece), reader_);
        if (!last_read_ || !loader_.feed(piece)) {
            return false;
        }
        offset_ += piece.size();
    }
    return offset_ < reader_.content_bytes();
}

Expected<fsm::StateMachine> StateLoader::finish() {
    RAFT_RETURN_IF_FAILED(last_read_);
    fsm::LoadFailure failure;
    std::optional<fsm::StateMachine> state = loader_.finish(failure);
    if (!state) {
        return failure.is_newer ? Error::refused(failure.text) : Error::damaged(failure.text);
    }
    if (state->applied_index() != reader_.meta().last_included_index) {
        return Error::damaged("the content is from index " +
                              std::to_string(state->applied_index()) + ", not from index " +
                              std::to_string(reader_.meta().last_included_index));
    }
    return std::move(*state);
}

Expected<fsm::StateMachine> load_state_machine(raft::SnapshotStore& store) {
    raft::SnapshotFailure unreadable;
    const std::unique_ptr<raft::SnapshotReader> reader = store.open_latest(unreadable);
    if (!reader) {
        return Error::damaged(unreadable.detail);
    }
    return load_state_machine(*reader);
}

Expected<fsm::StateMachine> load_state_machine(raft::SnapshotReader& reader) {
    StateLoader loader(reader);
    while (loader.step()) {
    }
    return loader.finish();
}

Expected<> with_damage(const raft::IoResult<void>& read, const raft::SnapshotReader& reader) {
    if (read) {
        return {};
    }
    return reader.damage().empty() ? Error::unavailable(read.error().message())
                                   : Error::damaged(reader.damage());
}

std::string legacy_store_name(const raft::SnapshotMeta& meta) {
    const auto& members = meta.configuration.details;
    return members.empty() ? "" : fsm::legacy::store_name_in(members.front().address);
}

}  // namespace cairn::server
