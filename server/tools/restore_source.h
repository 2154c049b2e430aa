// Reads a backup of any kind, for the commands that verify, restore or convert it.
//
// For the main thread; blocks. Warnings and progress go to standard error.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "server/backup/backup_reader.h"
#include "server/base/moment.h"
#include "server/base/parse_result.h"
#include "server/tools/etcd_snapshot.h"
#include "server/tools/remote_backup.h"

namespace cairn::server {

// Parses --prefix. An empty one, as from an unset variable, would select the keys of all tenants.
Expected<std::string> parse_key_prefix(const std::string& text);

// What a restore begins with.
struct RestoreSource : RestoredCluster {
    bool has_all_stores = false;  // the backup is of all stores; `stores` may still be empty
    bool is_continuous = false;
    bool has_one_history = false;  // the directory has a single generation of a single store
    std::optional<EtcdSnapshotSummary> etcd;  // set if the file is a snapshot of etcd
    EtcdUsers etcd_users;                     // not in the state; see take_etcd_users()
    std::shared_ptr<raft::FileSystem> files;  // has the file if it came from a pipe or a remote
    std::string path;                         // without secrets
    std::map<std::string, fsm::TokenTable> newest_tokens;  // by store; empty: unknown
    bool may_be_closed_later = false;  // with `to`: the cluster may need tokens at the backup's end
    bool is_stale = false;             // the backup may lack the last changes of a store
    std::string text;                  // lines that say what was read
};

struct SourceOptions {
    // "-" is standard input. A file or directory can be in a remote of rclone.
    std::string file;
    std::optional<Moment> to = {};
    // Chooses a store in a backup of all stores, where an empty name reads them all. Other backups
    // ignore it; see BackupOrigin.
    std::string store = {};
    std::vector<std::string> skipped_stores = {};
    std::string prefix = {};  // needs a snapshot of etcd
    // With `to`, also reads the newest state of a local continuous backup, to fill
    // RestoreSource::newest_tokens. It also sets RestoreSource::may_be_closed_later.
    bool compares_access = false;
    InDoubt in_doubt = InDoubt::refuse;
};

// Prints warnings.
Expected<RestoreSource> read_restore_source(SourceOptions options);

// Puts the users of an etcd snapshot into the state, or prints a warning that they are left out.
// Does nothing for other backups.
Expected<> take_etcd_users(RestoreSource& source, bool keeps_tokens, const std::string& prefix);

// Says who has access after a restore. `newest` is from the end of the backup; null: unknown.
void report_access(const std::string& store, const fsm::TokenTable& tokens, bool is_kept,
                   const fsm::TokenTable* newest);

// Removes the tokens that have expired since the backup, by this machine's clock, and names them.
// They would otherwise get back the time that they had left. Returns whether there were any.
bool drop_tokens_expired_since(LoadedSnapshot& backup, const std::string& store);

// Returns null for a local path. Otherwise, it replaces `path` with shown_remote(path).
Expected<std::shared_ptr<RemoteBackup>> open_if_remote(std::string& path);

// Like read_restore_source(), for a `file` that isn't a directory. `remote` is
// from open_if_remote().
Expected<RestoreSource> read_single_file(const std::string& file, const std::string& prefix,
                                         const std::shared_ptr<RemoteBackup>& remote);

// Returns the file's name for messages.
std::string backup_name(const std::string& file);

}  // namespace cairn::server
