// Describes how the result of a restore differs from what its backup has saved. Access has its own
// report, in restore_source.h.
//
// For any thread. Each result is a line for standard error.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "raft/core/configuration.h"
#include "server/settings/initial_cluster.h"
#include "server/tools/restore_source.h"

namespace cairn::server {

// For `cairn restore`, before it changes the source. A snapshot of etcd has its own warnings.
std::vector<std::string> cluster_differences(const RestoreSource& source);

// For the members of `old` that never vote, in a new cluster that `founders` start. Also for
// `cairn recover`.
std::vector<std::string> learner_differences(const raft::Configuration& old,
                                             const InitialCluster& founders);

// What `cairn store restore` remembers of a backup during the upload.
struct SavedStore {
    static SavedStore of(const RestoreSource& source);

    // `bytes_max` is the new store's quota, or else the limit of its cluster.
    std::vector<std::string> limit_differences(const std::string& name, std::uint64_t bytes_max,
                                               bool is_replaced) const;
    std::vector<std::string> differences(const std::string& name, bool is_suspended) const;

    fsm::Suspension suspension;
    // The smaller of its quota and its cluster's limit; a store's backup doesn't say which it is.
    std::uint64_t data_bytes_max = fsm::Limits::none;
    std::size_t ttls = 0;
    bool has_writes = false;
    bool includes_other_stores = false;  // in `ttls` and `has_writes`
};

}  // namespace cairn::server
