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
    // Otherwise a crash could lose the identity together with the staging folder.
    RAFT_RETURN_IF_FAILED(files.sync_directory(path));
    RAFT_RETURN_IF_FAILED(files.remove_tree(staging));
    return files.sync_directory(path);
}

}  // namespace

Expected<std::unique_ptr<raft::DataDirectory>> open_restore_target(raft::FileSystem& files,
                                                                   const std::string& path) {
    // If the path or its lock can't be used, DataDirectory::open() says why.
    if (files.list(restore_staging_path(path))) {
        if (const auto lock = files.lock(path + "/lock")) {
            RAFT_RETURN_IF_FAILED(with_path(path + ": can't remove an unfinished restore",
                                            remove_unfinished_restore(files, path)));
        }
    }
    std::string error;
    std::unique_ptr<raft::DataDirectory> directory = raft::DataDirectory::open(files, path, error);
    if (!directory) {
        return Error::refused(error);
    }
    const auto stores = files.list(raft::stores_directory_of(path));
    if (directory->identity() || (stores && !stores->empty())) {
        return Error::refused(in_quotes(path, 1000) +
                              ": the directory already contains data; restore into a new one");
    }
    return directory;
}

Expected<> fill_restore_target(const raft::DataDirectory& target,
                               const std::function<Expected<>(const std::string& path)>& write) {
    const std::string staging = restore_staging_path(target.path());
    const auto fill = [&]() -> Expected<> {
        // A node refuses a directory that has a folder for snapshots, but no identity.
        for (const std::string& folder : {staging, target.snapshot_directory()}) {
            RAFT_RETURN_IF_FAILED(with_path(folder, target.files().create_directories(folder)));
        }
        RAFT_RETURN_IF_FAILED(write(staging));
        return with_path(target.path(), publish_restore(target.files(), target.path()));
    };
    const Expected<> filled = fill();
    if (filled) {
        return {};
    }
    const bool has_identity =
        target.files().exists(target.path() + "/identity") == raft::IoResult<bool>(true);
    return Error::refused(filled.error().text + "; the restore is incomplete, so run it again" +
                          (has_identity ? " with a new data directory" : ""));
}

}  // namespace cairn::server
