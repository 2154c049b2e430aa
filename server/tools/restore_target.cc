#include "server/tools/restore_target.h"

#include <array>

#include "server/base/printable.h"

namespace cairn::server {
namespace {

constexpr std::array restored_folders{raft::stores_directory_of, raft::wal_directory_of,
                                      raft::snapshot_directory_of};

std::string restore_staging_path(const std::string& path) {
    return path + "/unfinished-restore";
}

// The identity is written last and moved last. So while it is in the staging folder, the data
// beside that folder has come from there.
raft::IoResult<void> remove_unfinished_restore(raft::FileSystem& files, const std::string& path) {
    const std::string staging = restore_staging_path(path);
    const raft::IoResult<bool> is_finished = files.exists(path + "/identity");
    const raft::IoResult<bool> was_moving = files.exists(staging + "/identity");
    RAFT_RETURN_IF_FAILED(is_finished);
    RAFT_RETURN_IF_FAILED(was_moving);
    if (*is_finished) {
        return {};
    }
    for (const auto folder_of : restored_folders) {
        const auto names = files.list(folder_of(path));
        if (*was_moving || (names && names->empty())) {
            RAFT_RETURN_IF_FAILED(files.remove_tree(folder_of(path)));
        }
    }
    RAFT_RETURN_IF_FAILED(files.sync_directory(path));
    return files.remove_tree(staging);
}

raft::IoResult<void> publish_restore(raft::FileSystem& files, const std::string& path) {
    const std::string staging = restore_staging_path(path);
    for (const auto folder_of : restored_folders) {
        const raft::IoResult<bool> exists = files.exists(folder_of(staging));
        RAFT_RETURN_IF_FAILED(exists);
        if (*exists) {
            RAFT_RETURN_IF_FAILED(files.rename(folder_of(staging), folder_of(path)));
        }
    }
    RAFT_RETURN_IF_FAILED(files.sync_directory(path));
    RAFT_RETURN_IF_FAILED(files.rename(staging + "/identity", path + "/identity"));
    RAFT_RETURN_IF_FAILED(files.remove_tree(staging));
    return files.sync_directory(path);
}

}  // namespace

std::unique_ptr<raft::DataDirectory> open_restore_target(raft::FileSystem& files,
                                                         const std::string& path,
                                                         std::string& error) {
    // If the path or its lock can't be used, DataDirectory::open() says why.
    if (files.list(restore_staging_path(path))) {
        const auto lock = files.lock(path + "/lock");
        const auto removed = lock ? remove_unfinished_restore(files, path) : raft::IoResult<void>();
        if (!removed) {
            error = path + ": can't remove an unfinished restore: " + removed.error().message();
            return nullptr;
        }
    }
    std::unique_ptr<raft::DataDirectory> directory = raft::DataDirectory::open(files, path, error);
    const auto stores = files.list(raft::stores_directory_of(path));
    if (directory && (directory->identity() || (stores && !stores->empty()))) {
        error =
            in_quotes(path, 1000) + ": the directory already contains data; restore into a new one";
        return nullptr;
    }
    return directory;
}

std::string fill_restore_target(const raft::DataDirectory& target,
                                const std::function<std::string(const std::string& path)>& write) {
    const std::string staging = restore_staging_path(target.path());
    // A node refuses a directory that has a folder for snapshots, but no identity.
    for (const std::string& folder : {staging, target.snapshot_directory()}) {
        if (const auto made = target.files().create_directories(folder); !made) {
            return folder + ": " + made.error().message();
        }
    }
    if (std::string error = write(staging); !error.empty()) {
        return error;
    }
    const raft::IoResult<void> published = publish_restore(target.files(), target.path());
    return published ? "" : target.path() + ": " + published.error().message();
}

}  // namespace cairn::server
