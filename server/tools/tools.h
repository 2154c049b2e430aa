// `cairn verify`, `dump`, `recover`, `restore`, `convert` and `certs`: the directory's lock, random
// numbers and output.
//
// For main, on the main thread. Exit status: 0 success; 1 the data or the backup is damaged; 2 the
// command wasn't carried out, for example because a node uses the directory, or, for `recover`,
// because it wasn't confirmed. The reason for 2 is one line on standard error.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/backup/backup_reader.h"
#include "server/base/moment.h"
#include "server/base/parse_result.h"
#include "server/settings/initial_cluster.h"
#include "server/tools/certs.h"
#include "server/tools/dump.h"
#include "server/tools/etcd_snapshot.h"
#include "server/tools/recover.h"

namespace cairn::server {

struct VerifyOptions {
    std::string file;  // a backup, continuous or not, or a data directory; empty: data_dir
    std::string data_dir = "./cairn-data";
    bool json = false;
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
};

struct ConvertOptions {
    std::string backup;  // as for read_restore_source()
    std::string output;
    std::string store;  // empty: the backup's only store, or else the default one
    std::optional<Moment> to;
};

// Parses --prefix. An empty one, as from an unset variable, would select the keys of all tenants.
ParseResult<std::string> parse_key_prefix(const std::string& text);

// What a restore begins with.
struct RestoreSource : RestoredCluster {
    bool has_all_stores = false;  // the backup has; `stores` may still be empty
    bool is_continuous = false;
    bool has_one_history = false;  // the directory has a single generation of a single store
    std::optional<EtcdSnapshotSummary> etcd;  // set if the file is a snapshot of etcd
    EtcdUsers etcd_users;                     // not in the state; see take_etcd_users()
    std::shared_ptr<raft::FileSystem> files;  // has the file if it came from a pipe or a remote
    std::string text;                         // lines that say what was read
};

// Reads one store at a moment out of any backup: a file, "-" for standard input, or a directory.
// The file or directory can be in a remote of rclone.
// `store` chooses it in a backup of all stores, where an empty name reads them all. Other backups
// ignore it; see BackupOrigin. The file can be a snapshot of etcd, and must be one if there is a
// `prefix`. Prints warnings.
RestoreSource read_restore_source(const std::string& file, const std::optional<Moment>& to,
                                  const std::string& store, const std::string& prefix = "");

// Puts the users of an etcd snapshot into the state, or prints a warning that they are left out.
// Returns an error, or an empty string. Does nothing for other backups.
std::string take_etcd_users(RestoreSource& source, bool keeps_tokens, const std::string& prefix);

// Prints a warning for each token whose time has passed since the backup ended. Dropping them by
// this machine's clock would give the nodes of a cluster different states.
void warn_of_revived_tokens(const fsm::StateMachine& state);

int run_verify(const VerifyOptions& options);
int run_dump(const DumpOptions& options);
int run_recover(const RecoverOptions& options);
int run_restore(const RestoreOptions& options);
int run_convert(const ConvertOptions& options);
int run_certs(const CertsOptions& options);

}  // namespace cairn::server
