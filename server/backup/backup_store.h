// Writes one generation of a continuous backup (server/backup/backup_directory.h): adds files,
// merges small ones and deletes old ones. A crash at any point leaves a directory that can be
// continued.
//
// For one thread; blocks. Damaged files get a warning in the log, and then count as missing.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/backup/backup_directory.h"
#include "server/backup/file_remover.h"

namespace cairn::server {

class BackupStore {
 public:
    // Without `keep_ns`, it keeps all moments.
    BackupStore(std::string path, std::optional<std::int64_t> keep_ns,
                const BackupDependencies& dependencies, FileRemover& remover)
        : directory_(dependencies.files(), std::move(path)),
          keep_ns_(keep_ns),
          disk_(dependencies.disk),
          log_(dependencies.log),
          remover_(remover) {}

    // Checks the files that the newest moment needs. The caller has locked the backup.
    // With `keep_ns` it reads all changes, because their clock steps decide what has expired.
    Expected<> open();

    const BackupDirectory& directory() const { return directory_; }
    // Returns the range that the backup continues, or nullopt if it needs a base first.
    std::optional<BackupRange> newest_range() const;
    // Whether the newest base is old, or the changes after it take more space than it does.
    bool is_base_due() const;

    // How much time the backup covers after this time of day. It needs a base.
    std::int64_t covered_ns(std::int64_t since_ns) const;

    // Moves the synced file at `download_path` into the directory, which it creates if needed.
    Expected<> add_base(const BackupFile& base, const std::string& download_path);
    Expected<> add_changes(const v1::HistoryPart& part);
    // Notices files that are gone, merges small ones, and removes those that have
    // expired or were merged an hour ago. Its cost grows with the number of files.
    Expected<> tidy();
    // Removes the files that have expired, and those that were merged an hour or a shorter
    // `keep_ns` ago, which is as long as a copy may take. It needs no space on the disk.
    Expected<> free_space();
    // Merges the newest small files, if there are at least `files_min` of them.
    Expected<> merge(std::size_t files_min);
    // Deletes the generation if `has_expired` accepts its last time. It needs no open().
    Expected<> remove_all_if(const std::function<bool(std::int64_t)>& has_expired);
    // See BackupDirectory::extend().
    void extend(const fsm::TimedCursor& idle) {
        directory_.forget_extensions();
        directory_.extend(idle);
    }

 private:
    Expected<> remove(const std::vector<BackupFile>& files, const std::string& replacement);
    std::vector<BackupFile> files_to_merge() const;
    Expected<> prune();
    Expected<> remove_merged(std::int64_t age_ns_min);
    std::int64_t age_ns(const BackupFile& base) const;
    std::uint64_t bytes_of(const BackupFile& file) const;
    void warn_of_damage();

    BackupDirectory directory_;
    const std::optional<std::int64_t> keep_ns_;
    BackupDisk& disk_;
    BackupLog& log_;
    FileRemover& remover_;
    std::set<BackupFile> reported_;
};

}  // namespace cairn::server
