// Shows a remote as a read-only directory, and downloads each file when it is first needed.
//
// For one thread; blocks. A running backup may add and delete files in the remote meanwhile.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/backup/read_only_files.h"
#include "server/backup/remote.h"

namespace cairn::server {

class RemoteFiles final : public ReadOnlyFileSystem {
 public:
    // Shows the progress of a download for as long as its result exists.
    using ShowDownload =
        std::function<std::shared_ptr<void>(std::size_t files, std::uint64_t bytes)>;

    // A file's path is `prefix` and its name in `listing`. Downloads go to `cache`, an empty
    // directory of `local`, which the caller removes.
    RemoteFiles(Remote& remote, FileSizes listing, std::string prefix, raft::FileSystem& local,
                std::string cache, ShowDownload show = {})
        : remote_(remote),
          listing_(std::move(listing)),
          prefix_(std::move(prefix)),
          local_(local),
          cache_(std::move(cache)),
          show_(std::move(show)) {}

    // Downloads these files together, to save open() a call of the remote for each.
    void fetch(const std::vector<std::string>& paths);
    // Downloads all files that belong to a backup.
    void fetch_all();
    // An error once the remote as a whole has failed. Readers have then taken intact files for
    // damaged ones, so the caller must discard their results.
    const Expected<>& status() const { return status_; }

    raft::IoResult<std::unique_ptr<raft::File>> open(const std::string& path,
                                                     OpenMode mode) override;
    raft::IoResult<bool> exists(const std::string& path) override;
    raft::IoResult<std::vector<std::string>> list(const std::string& directory) override;

 private:
    std::string name_of(const std::string& path) const;
    // Removes the files that have arrived from `wanted`. Returns the remote's error.
    Expected<> download(FileSizes& wanted);
    void retry(FileSizes wanted);

    Remote& remote_;
    FileSizes listing_;
    const std::string prefix_;
    raft::FileSystem& local_;
    const std::string cache_;
    const ShowDownload show_;
    FileSizes fetched_;
    std::set<std::string> unavailable_;
    Expected<> status_;
};

// Whether `files` is a RemoteFiles that has this file, but can't get it.
bool is_failed_download(raft::FileSystem& files, const std::string& path);

}  // namespace cairn::server
