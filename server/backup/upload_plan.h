// The names of the files in a backup of all stores (server/backup/backup_layout.h), and the order
// in which they can be uploaded. For any thread; the functions with a `root` block.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/backup/backup_directory.h"
#include "server/backup/backup_layout.h"
#include "server/backup/dependencies.h"

namespace cairn::server {

// Returns the path up to its last slash, or an empty string.
std::string folder_of_path(const std::string& path);

struct BackupPath {
    enum class Kind : std::uint8_t { store_file, checkpoint, since };

    // Returns nullopt for anything that a backup doesn't write.
    static std::optional<BackupPath> parse(const std::string& path);

    Kind kind = Kind::store_file;
    std::uint64_t number = 0;  // for a store's file, its generation
    std::string store = {};
    BackupFile file = {};
};

FileSizes list_backup_files(BackupDisk& disk, const std::string& root);
// Checks the file's checksums. `path` must be one that BackupPath::parse() accepts.
bool is_intact_backup_file(BackupDisk& disk, const std::string& root, const std::string& path);

// Returns the steps that bring `remote` up to the checkpoint with this number. The remote has no
// new hole after any part of a step, so the files of a step can be uploaded together.
// Returns nullopt if `local` lacks files that the checkpoint needs.
std::optional<std::vector<FileSizes>> plan_upload(BackupDisk& disk, const FileSizes& local,
                                                  const FileSizes& remote, std::uint64_t number,
                                                  const Checkpoint& checkpoint);

}  // namespace cairn::server
