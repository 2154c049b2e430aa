// `cairn verify`, `dump`, `recover`, `restore`, `convert` and `certs`: the directory's lock, random
// numbers and output.
//
// For main, on the main thread. Exit status: 0 success; 1 the data or the backup is damaged; 2 the
// command wasn't carried out, for example because a node uses the directory, or, for `recover`,
// because it wasn't confirmed. The reason for 2 is one line on standard error.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "raft/base/descriptor.h"
#include "server/base/endpoint.h"
#include "server/base/expected.h"
#include "server/base/moment.h"
#include "server/settings/initial_cluster.h"
#include "server/tools/certs.h"
#include "server/tools/dump.h"
#include "server/tools/recover.h"

namespace cairn::server {

struct VerifyOptions {
    std::string file;  // a backup, continuous or not, or a data directory; empty: data_dir
    std::string data_dir = "./cairn-data";
    bool json = false;
    bool is_quick = false;          // checks only what a restore of one moment reads
    std::optional<Moment> to = {};  // that moment; none: the newest
    std::vector<std::string> skipped_stores = {};
};

struct RestoreOptions {
    std::string file;  // or the directory of a continuous backup
    std::string data_dir = "./cairn-data";
    std::uint64_t id = 1;
    InitialCluster founders;  // contains id
    bool keep_tokens = false;
    std::optional<Moment> to = {};  // of a continuous backup; none: the newest
    std::string prefix = {};        // selects keys of an etcd snapshot
    // The other ids of the --initial-cluster with which the node will start. They need --rejoin.
    std::vector<raft::NodeId> rejoining = {};
    bool readmits_members = false;  // the members of the backup's cluster also count as `rejoining`
    std::vector<std::string> skipped_stores = {};
    std::optional<Endpoint> join = {};  // restores nothing; see server/settings/join_request.h
    bool stays_learner = false;         // with `join`
};

struct ConvertOptions {
    std::string backup;  // as for read_restore_source()
    std::string output;
    std::string store;  // empty: the backup's only store, or else the default one
    std::optional<Moment> to;
};

// Fails if a node uses the data directory, and keeps nodes out while the result is open. Several
// tools can hold this lock. It writes nothing, so it also works on read-only media. A directory
// without a lock file counts as unused.
Expected<Descriptor> lock_for_reading(const std::string& directory);

// exit_status_of() reports their errors.
Expected<int> run_verify(VerifyOptions options);
Expected<int> run_dump(const DumpOptions& options);
Expected<int> run_recover(const RecoverOptions& options);
Expected<int> run_restore(const RestoreOptions& options);
Expected<int> run_convert(const ConvertOptions& options);
Expected<int> run_certs(const CertsOptions& options);

}  // namespace cairn::server
