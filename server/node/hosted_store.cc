#include "server/node/hosted_store.h"

#include <utility>

#include <spdlog/spdlog.h>

#include "server/node/store_set.h"

namespace cairn::server {

HostedStore::HostedStore(StoreSetup setup, std::shared_ptr<raft::SnapshotStore> snapshots,
                         const NodeSurroundings& node, StoreSet& stores)
    : setup_(std::move(setup)), node_(node), stores_(stores), snapshots_(std::move(snapshots)) {
    v1::PeerNote note;
    note.set_store(setup_.note_store);
    note_suffix_ = note.SerializeAsString();
}

void HostedStore::open_snapshots(raft::FileSystem& files, const std::string& directory,
                                 const raft::SnapshotOptions& options) {
    if (snapshots_ || has_jobs()) {
        return;
    }
    const auto failure = std::make_shared<raft::SnapshotFailure>();
    const auto opened = std::make_shared<std::unique_ptr<raft::SnapshotStore>>();
    const auto open = [&files, directory, options, failure, opened] {
        *opened = raft::SnapshotStore::open(files, directory, options, *failure);
    };
    const auto on_opened = [this, failure, opened] {
        snapshots_ = std::move(*opened);
        if (snapshots_) {
            stores_.request_turn(*this);
        } else if (std::exchange(open_error_, failure->detail) != open_error_) {
            spdlog::error("can't create the directory of a store: {}; retrying", open_error_);
        }
    };
    runner_.run(open, on_opened);
}

void HostedStore::start(raft::CoreStart log, fsm::StateMachine state, NodeState& node) {
    ReplicaOptions& options = setup_.replica;
    if (options.request_turn_in) {
        options.request_turn_in = [this, request = options.request_turn_in](std::int64_t delay_ns) {
            stores_.join_next_turn(*this);
            request(delay_ns);
        };
    }
    options.disk_history.runner = counted(options.disk_history.runner);
    options.long_jobs.runner = counted(options.long_jobs.runner);
    replica_ = std::make_unique<Replica>(
        raft::Core(setup_.core, std::move(log)), std::move(state), options,
        ReplicaSurroundings{node_.storage, *this, runner_, snapshots_, node, *setup_.view,
                            node_.clock, [this] { stores_.request_turn(*this); }});
}

bool HostedStore::send_application(raft::NodeId to, std::string_view bytes) {
    if (note_suffix_.empty()) {
        return node_.transport.send_application(to, bytes);
    }
    return has_room(to, bytes.size()) &&
           node_.transport.send_application(to, std::string(bytes).append(note_suffix_));
}

bool HostedStore::has_room(raft::NodeId to, std::size_t bytes) {
    const bool fits = node_.transport.has_room(to, bytes + note_suffix_.size());
    if (!fits) {
        stores_.join_next_turn(*this);  // the transport asks for one when it has room again
    }
    return fits;
}

// The messages of all stores in a turn share one system call.
void HostedStore::flush() {
    if (!stores_.has_waiting_stores()) {
        node_.transport.flush();
    }
}

JobRunner HostedStore::counted(const JobRunner& runner) {
    if (!runner.run) {
        return {};
    }
    return {[this, runner](JobRunner::Job work, JobRunner::Job done) {
        const bool is_queued = runner.run(std::move(work), [this, done = std::move(done)] {
            --jobs_;
            done();
        });
        jobs_ += is_queued ? 1 : 0;
        return is_queued;
    }};
}

}  // namespace cairn::server
