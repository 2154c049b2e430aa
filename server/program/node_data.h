// The data directory at start: the node's identity, its log, its snapshots and the resulting state.
//
// For the main thread, before anything else runs. An error is of the kind `invalid` if the options
// don't fit the data directory or the cluster.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "fsm/stores/catalog.h"
#include "raft/disk/data_directory.h"
#include "server/base/expected.h"
#include "server/program/raft_thread.h"
#include "server/settings/options.h"

namespace cairn::server {

class NodeData {
 public:
    // Locks the directory and checks that it belongs to this node. Changes nothing on the disk.
    Expected<> claim(const ServeOptions& options, const std::optional<Retirement>& retirement = {});
    // After claim(). Unless the step is to run, the caller first carries the steps out.
    Lifecycle& lifecycle() { return *life_; }
    LifeStep& step() { return step_; }
    // Then saves a new identity, and reads the data.
    Expected<> open(const ServeOptions& options);

    // After open().
    const raft::Identity& identity() const { return *directory_->identity(); }
    // Whether the directory has no data yet, after claim().
    bool is_new() const { return !directory_->identity(); }
    // The Raft address to listen on, after claim(), and the one that others use, after open().
    Address listen_address(const ServeOptions& options) const;
    Address advertised_address(const ServeOptions& options) const;
    // The other members, as last known.
    std::vector<raft::PeerAddress> peers() const;

    StoredData take_data() { return std::move(data_); }
    raft::DataDirectory& directory() { return *directory_; }

 private:
    std::unique_ptr<raft::DataDirectory> directory_;
    std::unique_ptr<Lifecycle> life_;
    LifeStep step_;
    StoredData data_;
};

}  // namespace cairn::server
