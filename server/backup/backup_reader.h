// Reads stores out of a backup directory (backup_layout.h), which has one store or all of them.
//
// For one thread; blocks. The results depend only on the files, so all nodes get the same.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/backup/backup_layout.h"
#include "server/backup/point_in_time.h"

namespace cairn::server {

struct RestoredCluster : ReadBackup {
    std::map<fsm::StoreId, LoadedSnapshot> stores;  // besides `backup`, which is the default one
};

// One of the clusters that a backup of all stores has followed.
struct SavedCluster {
    std::uint64_t cluster_id = 0;
    std::int64_t last_seen_ns = 0;  // UTC, according to the checkpoints
    // Its backup began while that of an earlier cluster went on, as in a restore drill. The reader
    // ignores its files.
    bool is_fork = false;
};

// Shows "`action` 3 of 20" for as long as its result exists.
using ShowProgress = std::shared_ptr<void> (*)(const char* action, std::size_t number,
                                               std::size_t count);

class BackupReader {
 public:
    using Generations = std::map<std::uint64_t, BackupDirectory>;

    explicit BackupReader(raft::FileSystem& files, ShowProgress progress = nullptr)
        : files_(&files), progress_(progress) {}
    // Makes a reader that downloads only what read_store() and read_cluster() need. Its stores()
    // can include those of ignored clusters, and its clusters() can lack their ids.
    static BackupReader for_restore(RemoteFiles& remote, ShowProgress progress = nullptr) {
        BackupReader reader(remote, progress);
        reader.remote_ = &remote;
        return reader;
    }

    raft::FileSystem& files() const { return *files_; }
    std::shared_ptr<void> show_progress(const char* action, std::size_t number,
                                        std::size_t count) const {
        return progress_ != nullptr ? progress_(action, number, count) : nullptr;
    }

    // Lists the directory. Returns an empty string, or an error in one line.
    std::string open(const std::string& path);

    const std::string& path() const { return path_; }
    bool has_all_stores() const { return has_all_stores_; }
    // Includes deleted stores. In the backup of one store, its name is empty.
    std::map<std::string, Generations>& stores() { return stores_; }
    // The newest checkpoint whose files all exist, or else the newest. Empty if none is intact.
    const Checkpoint& checkpoint() const { return checkpoint_; }
    // The number of checkpoint() if all its files are there, otherwise 0.
    std::uint64_t complete_checkpoint() const { return complete_checkpoint_; }
    // The next three use the founding id of the default store; 0: there is none.
    const std::map<std::uint64_t, SavedCluster>& clusters() const { return clusters_; }
    std::uint64_t current_cluster() const { return current_cluster_; }
    bool is_fork(std::uint64_t id) const {
        return clusters_.contains(id) && clusters_.at(id).is_fork;
    }
    const std::vector<std::string>& damaged_checkpoints() const { return damaged_checkpoints_; }
    // Whether the names of the files show that the mark can be restored.
    bool reaches(const std::string& store, const StoreMark& mark) const;
    // Warnings for the user. read_store() and read_cluster() can add more.
    const std::vector<std::string>& warnings() const { return warnings_; }

    // Without a moment, these read the newest. They drop the tokens that had expired when the
    // backup ended. The newest generation that has the moment counts; with `id`, only one of that
    // store.
    ReadBackup read_store(const std::string& store, const std::optional<Moment>& to,
                          std::optional<fsm::StoreId> id = {});
    // Needs memory for all stores.
    RestoredCluster read_cluster(const std::optional<Moment>& to);

 private:
    // For a mark that isn't reached: whether there are files that end at or after it.
    bool has_hole_before(const std::string& store, const StoreMark& mark) const;
    bool is_newest_checkpoint_enough();
    // Reads the newest `count` of unread_checkpoints_.
    void read_idle_times(std::size_t count);
    void leave_out_forks();
    bool is_of_ignored_cluster(std::uint64_t number, const BackupDirectory& generation);
    void choose_checkpoint(const std::vector<std::uint64_t>& numbers);
    ReadBackup read_generation(BackupDirectory& directory, const std::optional<Moment>& to);
    ReadBackup read_marked(const std::string& store);
    // Whether the newest moment is the end of the files, because its checkpoint can't be read.
    bool reads_past_checkpoint() const;
    void fetch_stores(const fsm::Catalog& catalog, const std::optional<Moment>& to);

    raft::FileSystem* files_;
    RemoteFiles* remote_ = nullptr;
    ShowProgress progress_;
    std::string path_;
    bool has_all_stores_ = false;
    std::map<std::string, Generations> stores_;
    std::map<std::uint64_t, SavedCluster> clusters_;
    std::uint64_t current_cluster_ = 0;
    std::uint64_t current_generation_ = 0;           // the default store's generation
    std::map<std::uint64_t, bool> is_cluster_kept_;  // by cluster id
    std::set<std::uint64_t> fork_generations_;       // generations of the default store
    std::vector<std::uint64_t> unread_checkpoints_;
    std::set<std::uint64_t> unreadable_checkpoints_;
    Checkpoint checkpoint_;
    std::uint64_t complete_checkpoint_ = 0;
    std::int64_t end_ns_ = 0;  // UTC
    std::vector<std::string> damaged_checkpoints_;
    std::vector<std::string> warnings_;
};

}  // namespace cairn::server
