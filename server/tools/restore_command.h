// `cairn restore`: fills a new data directory from a backup, or prepares it to join a cluster.
//
// For the main thread. It prints its report, and returns an exit status; see tool_output.h.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "raft/core/types.h"
#include "server/backup/point_in_time.h"
#include "server/base/endpoint.h"
#include "server/base/expected.h"
#include "server/base/moment.h"
#include "server/settings/initial_cluster.h"

namespace cairn::server {

struct RestoreOptions {
    std::string file;  // or the directory of a continuous backup
    std::string data_dir = "./cairn-data";
    std::uint64_t id = 1;
    InitialCluster founders;  // contains id
    // A backup that may have been protected needs one of these two.
    bool keep_tokens = false;
    bool drop_tokens = false;
    std::optional<Moment> to = {};  // of a continuous backup; none: the newest
    InDoubt in_doubt = InDoubt::refuse;
    std::string prefix = {};  // selects keys of an etcd snapshot
    // The other ids of the --initial-cluster with which the node will start. They need --rejoin.
    std::vector<raft::NodeId> rejoining = {};
    bool readmits_members = false;  // the members of the backup's cluster also count as `rejoining`
    std::vector<std::string> skipped_stores = {};
    std::optional<Endpoint> join = {};  // restores nothing; see server/settings/join_request.h
    bool stays_learner = false;         // with `join`
};

Expected<int> run_restore(const RestoreOptions& options);

}  // namespace cairn::server
