// What the whole cluster agrees on: its members, its version and limits, its administrators, and
// the catalog of stores.
//
// Only this class knows that they live in the Raft group of the store `default`. To the rest of the
// node, that is one of the stores; tests/check_structure enforces it.
//
// Owned by the node, on the Raft thread. It shows what this node has applied.
#pragma once

#include <memory>
#include <vector>

#include "cairn/server/v1/peer.pb.h"
#include "server/node/node_options.h"

namespace cairn::server {

class StoreSet;

// How one store runs on this node.
struct StoreSetup {
    std::shared_ptr<StoreView> view;
    raft::CoreOptions core;
    ReplicaOptions replica;
    std::uint64_t note_store = 0;  // PeerNote::store of its messages
};

class ClusterMetadata {
 public:
    // The group that requests about the metadata go to. It exists from the first start on.
    static fsm::StoreId group();
    static fsm::StoreId store_of(const v1::PeerNote& note);
    // The arguments after `store` are the node's.
    static StoreSetup setup_of(fsm::StoreId store, const raft::CoreOptions& core,
                               const NodeOptions& options, NodeView& view);

    explicit ClusterMetadata(const StoreSet& stores);

    // The group whose configuration lists the members, with their addresses.
    const raft::Core& core() const { return replica_.core(); }
    raft::Node& node() const { return replica_.node(); }
    raft::NodeId self() const { return core().id(); }
    bool take_configuration_change() { return replica_.take_configuration_change(); }
    void hand_over_leadership() { replica_.leadership().hand_over(); }

    fsm::Index index() const { return replica_.summary().applied_index(); }
    fsm::Version version() const { return replica_.summary().version(); }
    bool has_caught_up() const { return replica_.has_caught_up(); }
    // Whether the cluster has neither a version nor data yet.
    bool is_new() const { return replica_.versions().is_new(); }
    // The limit for the data is for all stores together.
    const fsm::Limits& limits() const { return replica_.summary().limits(); }
    fsm::Limits limits_of(const fsm::StoreEntry& store) const;
    void set_limits(const fsm::Limits& wanted) { replica_.set_limits(wanted); }
    const TokenKeeper& tokens() const { return replica_.tokens(); }

    // It lists the stores that can be created and deleted.
    const fsm::SharedCatalog& catalog() const { return replica_.summary().catalog(); }
    // All stores that clients can use, by id. The pointers are valid until the catalog changes.
    std::vector<const fsm::StoreEntry*> published() const;
    // Also finds a store that is being created. Null if there is none.
    const fsm::StoreEntry* find(fsm::StoreId store) const;
    // Otherwise it exists, or this node doesn't know of its creation yet.
    bool was_deleted(fsm::StoreId store) const {
        return store <= index() && find(store) == nullptr;
    }

    // `own_utc_ns` is this node's clock, which counts while the cluster has no leader.
    BackupAge backup_age(fsm::StoreId store, std::int64_t own_utc_ns) const;

    bool may_propose() const { return replica_.is_served() && replica_.may_propose(); }
    // Appends it to the log of this leader, so that no later leader gets it. False if that is full.
    bool propose(const v1::StoreCommand& command, std::int64_t steady_ns);
    // A restart begins with the metadata as it was at snapshot_index().
    fsm::Index snapshot_index() const { return replica_.snapshots().last_index(); }
    // About the size of the next snapshot.
    std::uint64_t state_bytes() const {
        const fsm::StateSizes sizes = replica_.sizes();
        return sizes.usage.bytes + sizes.versions_bytes + sizes.event_bytes;
    }
    void take_snapshot() { replica_.snapshots().take_including(index()); }

 private:
    Replica& replica_;
    const fsm::StoreEntry entry_;
};

}  // namespace cairn::server
