// Writes the directory of a continuous backup (server/tools/backup_directory.h): adds files, merges
// small ones and deletes old ones. A crash at any point leaves a directory that can be continued.
//
// For one thread; blocks. Functions that return a string return an empty one, or what failed in one
// line. Damaged files get a warning on standard error, and then count as missing.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/client/files/descriptor.h"
#include "server/tools/backup_directory.h"

namespace cairn::client {

class BackupStore {
 public:
    // Without `keep_ns`, it keeps all moments.
    BackupStore(std::string path, std::optional<std::int64_t> keep_ns)
        : directory_(std::move(path)), keep_ns_(keep_ns) {}
    ~BackupStore();
    BackupStore(const BackupStore&) = delete;
    BackupStore& operator=(const BackupStore&) = delete;

    // Creates and locks the directory, and checks the files that the newest moment needs.
    // With `keep_ns` it reads all changes, because their clock steps decide what has expired.
    std::string open();

    const server::BackupDirectory& directory() const { return directory_; }
    // The backup continues at its end. None: it needs a base first.
    std::optional<server::BackupRange> newest_range() const;
    // Whether the newest base is old, or the changes after it take more space than it does.
    bool is_base_due() const;

    // Where the caller writes and syncs a base before add_base().
    std::string download_path() const { return directory_.path() + "/download.tmp"; }
    std::string add_base(const server::BackupFile& base);
    std::string add_changes(const server::v1::HistoryPart& part);

 private:
    std::string write(const server::v1::HistoryPart& part);
    std::string remove(const std::vector<server::BackupFile>& files);
    std::vector<server::BackupFile> files_to_merge() const;
    std::string merge();
    std::string prune();
    std::int64_t age_ns(const server::BackupFile& base) const;
    std::uint64_t bytes_of(const server::BackupFile& file) const;
    void warn_of_damage();

    server::BackupDirectory directory_;
    const std::optional<std::int64_t> keep_ns_;
    Descriptor lock_;
    std::set<server::BackupFile> reported_;
};

}  // namespace cairn::client
