// Lets a store with much data free its log's memory without the cost of a snapshot.
//
// A checkpoint is a record in the log. It says that the entries up to an index are committed. Only
// the disk keeps these entries. Members get them from there (log_sender.h), and a start applies
// them as it reads them (Replica::replay()).
//
// Owned by the snapshot service, on the Raft thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>

#include "raft/core/node.h"
#include "server/store/snapshot/log_trimmer.h"
#include "server/store/snapshot/snapshot_dependencies.h"
#include "server/store/store_state.h"

namespace cairn::server {

// Returns the entry's replay cost: the bytes of a snapshot that take about as long to load.
inline std::uint64_t replay_bytes_of(const raft::Entry& entry, std::size_t event_count) {
    constexpr std::uint64_t bytes_per_change = 512;
    return entry.payload.size() + bytes_per_change * std::max<std::size_t>(event_count, 1);
}

// Makes data durable before a snapshot or a checkpoint frees the log. Both call `begin`, and don't
// finish while `is_running` returns true.
struct SnapshotPreparation {
    std::function<void()> begin = [] {};
    std::function<bool()> is_running = [] { return false; };
};

class Checkpointer {
 public:
    // The first four arguments must outlive it.
    Checkpointer(raft::Node& node, const raft::Storage& storage, const StoreState& state,
                 LogTrimmer& trimmer, const SnapshotDependencies& dependencies,
                 const SnapshotLimits& limits)
        : node_(node),
          storage_(storage),
          state_(state),
          trimmer_(trimmer),
          procedures_(dependencies.procedures),
          can_read_log_(dependencies.log != nullptr),
          log_per_data_(limits.log_per_data) {}

    void on_applied(std::uint64_t replay_bytes) { replay_bytes_ += replay_bytes; }
    // Call this after a snapshot, with the sum of replay_bytes_of() for the entries that it adds.
    void on_snapshot(std::uint64_t replay_bytes) { replay_bytes_ -= replay_bytes; }
    // The sum of replay_bytes_of() for the applied entries after the newest snapshot.
    std::uint64_t replay_bytes() const { return replay_bytes_; }
    // Returns the log's size relative to its limit, which depends on the data. At 1 or more, a
    // snapshot is worth its cost.
    double fill() const;

    bool is_possible(raft::Index snapshot_index) const;
    // Makes a checkpoint at the applied index, unless one is being made. The store's data must not
    // be lent out.
    void begin(const SnapshotPreparation& preparation);

 private:
    Procedure<> run(SnapshotPreparation preparation);

    raft::Node& node_;
    const raft::Storage& storage_;
    const StoreState& state_;
    LogTrimmer& trimmer_;
    Procedures& procedures_;
    const bool can_read_log_;
    const double log_per_data_;
    std::uint64_t replay_bytes_ = 0;
    bool is_running_ = false;
};

}  // namespace cairn::server
