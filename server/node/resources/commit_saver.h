// Saves what each store has committed in the data directory's identity. After a restart, the node
// then serves and defends those entries without a leader. A save may fail or be late.
//
// Owned by the node, on the Raft thread; the snapshot thread writes the file.
#pragma once

#include <map>

#include "server/node/node_context.h"

namespace cairn::server {

class CommitSaver {
 public:
    explicit CommitSaver(const NodeContext& node)
        : node_(node), saved_tombstones_(node.stores.tombstones()) {}

    // Call this once per heartbeat interval.
    void tick(std::int64_t steady_ns);
    // Blocks. For the end of the process, once the snapshot thread has stopped.
    void save_now() const { collect().save(*node_.options.disk.directory); }
    // The tombstones that a restart would find.
    const StoreSet::Tombstones& saved_tombstones() const { return saved_tombstones_; }

 private:
    struct Positions {
        bool save(raft::DataDirectory& directory) const;

        std::map<raft::GroupId, raft::CommittedEntry> committed;
        std::map<raft::GroupId, raft::LogEnd> lost;
        StoreSet::Tombstones tombstones;
    };

    StoreSet::Tombstones tombstones() const;
    Positions collect() const;

    const NodeContext& node_;
    StoreSet::Tombstones saved_tombstones_;
    Positions saved_;
    fsm::ClientAddresses saved_addresses_;  // as they are at these positions
    std::int64_t saved_ns_ = 0;
    std::map<fsm::StoreId, raft::Index> unsaved_;  // commit indexes, at the last tick
    bool is_urgent_ = false;  // a store in `unsaved_` has a new term or changed tokens
    bool is_saving_ = false;
    bool has_failed_ = false;
};

}  // namespace cairn::server
