// The first state of a new store: empty or from a backup, and then written as its first snapshot.
//
// For one thread at a time, the snapshot thread; blocks. It works in steps, so that the snapshots
// of other stores go on.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "fsm/state_machine.h"
#include "server/store/catalog_queries.h"
#include "server/store/snapshot/state_loader.h"

namespace cairn::server {

class FirstState {
 public:
    struct Plan {
        raft::SnapshotMeta meta;  // its position is filled in
        fsm::Limits limits;
        fsm::Version version = 0;         // the cluster's
        fsm::SharedTokens tokens;         // null: those of the backup
        std::int64_t tokens_time_ns = 0;  // the log time now, in the store that they come from
        bool is_name_used = false;        // clients may hold indexes of an earlier store
        std::string name = {};
        std::optional<fsm::Suspension> suspension = fsm::Suspension();  // nullopt: the backup's
    };

    // These return whether they need another step. A failure sets refusal() or error().
    bool load(raft::FileSystem& files, const std::string& path, std::uint64_t data_bytes_max);
    bool write(const Plan& plan, raft::SnapshotWriter& writer);

    const std::optional<StoreOutcome>& refusal() const { return refusal_; }
    const boost::system::error_code& error() const { return error_; }
    fsm::StateMachine& state() { return state_; }
    // The result is valid after the first step of write().
    const raft::SnapshotMeta& meta() const { return meta_; }

 private:
    void prepare(const Plan& plan);

    std::unique_ptr<raft::SnapshotReader> reader_;
    std::unique_ptr<StateLoader> loader_;
    fsm::StateMachine state_;
    raft::SnapshotMeta meta_;
    std::optional<StoreOutcome> refusal_;
    boost::system::error_code error_;
};

}  // namespace cairn::server
