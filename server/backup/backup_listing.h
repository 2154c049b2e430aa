// A listing has the file names of a backup directory (backup_layout.h), and what reading some of
// those files has shown. The directory has one store or all of them.
//
// For one thread. The const functions read no files; the others block.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/backup/backup_directory.h"
#include "server/backup/backup_layout.h"
#include "server/backup/remote_files.h"

namespace cairn::server {

// One of the clusters that a backup of all stores has followed.
struct SavedCluster {
    std::uint64_t cluster_id = 0;
    std::int64_t last_seen_ns = 0;      // UTC, according to the checkpoints
    std::uint64_t last_checkpoint = 0;  // the highest number among those that were read; 0: none
    // Its backup began while that of an earlier cluster went on, as in a restore drill. Restores
    // ignore its files.
    bool is_fork = false;
};

struct StoreFile {
    std::string store;
    std::uint64_t generation = 0;
    BackupFile file;
};

// The generation is an unconfirmed renewal whose file can't be read.
std::string cut_renewal_warning(const BackupDirectory& generation);

class BackupListing {
 public:
    using Generations = std::map<std::uint64_t, BackupDirectory>;

    explicit BackupListing(raft::FileSystem& files) : files_(&files) {}
    explicit BackupListing(RemoteFiles& remote) : files_(&remote), remote_(&remote) {}

    // Lists the directory, and reads checkpoints until it can choose one. The `skipped` stores
    // need no files for that.
    Expected<> open(const std::string& path, std::set<std::string> skipped = {});
    // Records that a backup is writing to the directory (server/tools/directory_lock.h).
    void set_running(bool is_running) { is_running_ = is_running; }
    // Fetches the files together, and calls BackupDirectory::inspect() for each. Fails only if the
    // remote as a whole does.
    Expected<> inspect(const std::vector<StoreFile>& files);
    // They show how long stores were idle before the chosen checkpoint.
    void read_older_checkpoints() { read_checkpoints(unread_checkpoints_.size()); }
    // Reads all checkpoints and the ids of clusters(), and drops the generations of ignored ones.
    void read_clusters();

    raft::FileSystem& files() const { return *files_; }
    bool is_remote() const { return remote_ != nullptr; }
    bool is_running() const { return is_running_; }
    const std::string& path() const { return path_; }
    bool has_all_stores() const { return has_all_stores_; }
    const std::set<std::string>& skipped_stores() const { return skipped_; }
    // Includes deleted stores. In the backup of one store, its name is empty.
    std::map<std::string, Generations>& stores() { return stores_; }
    const std::map<std::string, Generations>& stores() const { return stores_; }
    // These have a folder that can't be listed, and are not among stores(). The default store is
    // never one of them: open() fails then, because its generations tell the cluster from a fork.
    const std::map<std::string, Error>& unlistable_stores() const { return unlistable_; }
    // Returns null if the generation has no files.
    const BackupDirectory* find(const std::string& store, std::uint64_t generation) const;
    // Whether the names of the files show that the mark can be restored.
    bool reaches(const std::string& store, const StoreMark& mark) const;
    // Whether no checkpoint names the generation, and it has only a second copy of the full backup
    // with which the generation before it ends.
    bool is_unconfirmed_renewal(const std::string& store, std::uint64_t generation) const;
    // The last time (UTC) that the backup covers.
    std::int64_t end_ns() const { return end_ns_; }

    // The newest checkpoint whose files all exist, or else the newest. Empty if none is intact.
    const Checkpoint& checkpoint() const { return checkpoint_; }
    const Checkpoint& newest_checkpoint() const { return newest_checkpoint_; }
    const std::vector<BackupPeriod>& transitions() const { return transitions_; }
    // If checkpoint() records no completeness, this has the stores whose marks it repeats from the
    // checkpoint before it, although others went on.
    const std::set<std::string>& unvisited_stores() const { return unvisited_; }
    // The number of checkpoint() if all its files are there, otherwise 0.
    std::uint64_t complete_checkpoint() const { return complete_checkpoint_; }
    // The paths of the unreadable checkpoints that are newer than checkpoint().
    const std::vector<std::string>& damaged_checkpoints() const { return damaged_checkpoints_; }
    bool has_unread_checkpoints() const { return !unread_checkpoints_.empty(); }

    // The next three use the founding id of the default store; 0: there is none.
    const std::map<std::uint64_t, SavedCluster>& clusters() const { return clusters_; }
    std::uint64_t current_cluster() const { return current_cluster_; }
    bool is_fork(std::uint64_t id) const {
        return clusters_.contains(id) && clusters_.at(id).is_fork;
    }
    bool has_forks() const { return !fork_generations_.empty(); }
    // Whether the generation is a fork's, or of a cluster whose default store hasn't arrived. If it
    // adds to `unread`, the result can change once those files are inspected.
    bool is_ignored(const std::string& store, std::uint64_t generation,
                    std::vector<StoreFile>& unread) const;

    std::vector<std::string> warnings() const;
    // Returns a line for the user if the newest checkpoint is that of a running backup, unless one
    // is writing to this directory. That is normal for a copy, so it is not among the warnings.
    std::optional<std::string> missing_stop_text() const;

 private:
    Expected<> note_unlistable(const std::map<std::string, Error>& folders);
    void read_checkpoints(std::size_t count);
    void leave_out_forks();
    void choose_checkpoint(const std::vector<std::uint64_t>& numbers);
    void compare_with_previous_checkpoint(const std::vector<std::uint64_t>& numbers);
    void find_end();

    raft::FileSystem* files_;
    RemoteFiles* remote_ = nullptr;
    std::string path_;
    std::set<std::string> skipped_;
    bool has_all_stores_ = false;
    bool is_running_ = false;
    bool was_running_ = false;  // according to the newest checkpoint
    std::map<std::string, Generations> stores_;
    std::map<std::string, Error> unlistable_;
    std::map<std::uint64_t, SavedCluster> clusters_;
    std::uint64_t current_cluster_ = 0;
    std::uint64_t current_generation_ = 0;      // the default store's generation
    std::set<std::uint64_t> fork_generations_;  // generations of the default store
    std::vector<std::uint64_t> unread_checkpoints_;
    std::set<std::uint64_t> unreadable_checkpoints_;
    Checkpoint checkpoint_;
    Checkpoint newest_checkpoint_;
    std::vector<BackupPeriod> transitions_;
    std::set<std::string> unvisited_;
    std::uint64_t complete_checkpoint_ = 0;
    std::int64_t end_ns_ = 0;
    std::vector<std::string> damaged_checkpoints_;
    std::vector<std::string> warnings_;
};

}  // namespace cairn::server
