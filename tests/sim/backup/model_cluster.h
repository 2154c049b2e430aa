// The cluster of a simulated backup: real state machines, snapshots and history records, without
// Raft, whose heartbeats would make weeks too slow. Its history is never trimmed.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "server/backup/backup_reader.h"
#include "tests/sim/backup/machine.h"

namespace cairn::sim {

// Covers the values with their indexes.
std::uint64_t digest_of_values(const fsm::StateMachine& state);

class ModelCluster {
 public:
    struct Entry {
        fsm::Index index = 0;
        std::int64_t utc_ns = 0;
        std::uint64_t digest = 0;  // of the values after it
        std::string records;
    };
    struct Store {
        const Entry& entry_at(std::int64_t utc_ns) const;
        std::string snapshot();
        // Returns nullopt if the cursor is outside of the store's log.
        std::optional<std::string> changes(const fsm::Cursor& after, std::int64_t now_ns) const;

        std::string name;
        raft::SnapshotMeta meta;
        fsm::StateMachine state;
        std::vector<Entry> log;
    };

    ModelCluster(BackupClock& clock, Random random);

    // Replaces the cluster by an empty one.
    void bootstrap();
    // Replaces the cluster. Releases before cluster version 21 record no ancestor.
    void restore(server::RestoredCluster backup, bool records_ancestor);
    // Replaces the store if it exists.
    void create(const std::string& name);
    void remove(const std::string& name);
    void write(const std::string& name);
    // The command must succeed.
    void write(const std::string& name, const std::string& command) {
        apply(*current_.at(name), command);
    }
    // Like a real confirmation, it takes an index and leaves no record.
    void confirm() { apply(*current_.at("default"), ""); }

    const std::map<std::string, Store*>& current() const { return current_; }
    // Also finds stores that have ended.
    const Store& with_founding_id(std::uint64_t id) const { return all_.at(id); }

    // Otherwise each new store begins at the index after its state, as earlier ones did.
    bool leaps = true;

 private:
    void add(const std::string& name, fsm::StoreId id, fsm::StateMachine state,
             std::uint64_t founding_id);
    void apply(Store& store, const std::string& command);

    BackupClock& clock_;
    Random random_;
    std::uint64_t cluster_id_ = 0;
    std::map<std::uint64_t, Store> all_;
    std::map<std::string, Store*> current_;
};

}  // namespace cairn::sim
