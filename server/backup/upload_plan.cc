#include "server/backup/upload_plan.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "raft/disk/snapshot_reader.h"

namespace cairn::server {
namespace {

// The paths from backup_layout.h begin with a slash if the root is empty.
std::string relative_generation_path(const std::string& store, std::uint64_t generation) {
    return generation_path(store_backup_path("", store), generation).substr(1);
}

// Each file continues those before it. Files that were merged into another are left out.
std::vector<BackupFile> in_upload_order(const BackupDirectory& generation) {
    std::vector<BackupFile> files = generation.bases();
    const std::vector<BackupFile> changes = outermost_files(generation.changes());
    files.insert(files.end(), changes.begin(), changes.end());
    std::ranges::sort(files.begin() + (generation.bases().empty() ? 0 : 1), files.end(), {},
                      [](const auto& file) { return std::tuple(file.after, !file.is_base); });
    return files;
}

std::string last_name_of_path(const std::string& path) {
    return path.substr(path.rfind('/') + 1);
}

}  // namespace

std::string folder_of_path(const std::string& path) {
    const std::size_t slash = path.rfind('/');
    return path.substr(0, slash == std::string::npos ? 0 : slash);
}

std::optional<BackupPath> BackupPath::parse(const std::string& path) {
    const std::string name = last_name_of_path(path);
    const std::uint64_t number = std::strtoull(name.c_str(), nullptr, 10);
    if ("/" + path == checkpoint_path("", number)) {
        return BackupPath{Kind::checkpoint, number};
    }
    if ("/" + path == since_path("", number)) {
        return BackupPath{Kind::since, number};
    }
    const std::string folder = folder_of_path(path);
    const std::string store = last_name_of_path(folder_of_path(folder));
    const std::uint64_t generation =
        std::strtoull(folder.c_str() + (folder.rfind('-') + 1), nullptr, 10);
    const std::optional<BackupFile> file = BackupFile::parse(name);
    if (!file || !fsm::is_store_name(store) ||
        path != relative_generation_path(store, generation) + "/" + file->name()) {
        return std::nullopt;
    }
    return BackupPath{Kind::store_file, generation, store, *file};
}

FileSizes list_backup_files(BackupDisk& disk, const std::string& root) {
    std::vector<std::string> folders{"", "checkpoints/"};
    for (const std::string& store : list_saved_stores(disk.files(), root)) {
        for (const std::uint64_t number :
             list_generations(disk.files(), store_backup_path(root, store))) {
            folders.push_back(relative_generation_path(store, number) + "/");
        }
    }
    FileSizes files;
    const std::string top = root + "/";
    for (const std::string& folder : folders) {
        // What can't be read counts as missing, and so is fetched again.
        const auto names = disk.files().list(folder_of_path(top + folder));
        for (const std::string& name : names ? *names : std::vector<std::string>()) {
            const std::string path = folder + name;
            if (const auto status = disk.status(top + path); status && BackupPath::parse(path)) {
                files[path] = status->bytes;
            }
        }
    }
    return files;
}

bool is_intact_backup_file(BackupDisk& disk, const std::string& root, const std::string& path) {
    const BackupPath parsed = BackupPath::parse(path).value_or(BackupPath());
    const std::string whole = root + "/" + path;
    if (parsed.kind == BackupPath::Kind::since) {
        return disk.files().open(whole, raft::FileSystem::OpenMode::read).has_value();
    }
    if (parsed.kind == BackupPath::Kind::checkpoint) {
        return read_checkpoint(disk.files(), whole).has_value();
    }
    if (!parsed.file.is_base) {
        return BackupDirectory(disk.files(), folder_of_path(whole))
            .read_changes(parsed.file)
            .has_value();
    }
    raft::SnapshotFailure failure;
    const auto reader = raft::SnapshotReader::open(disk.files(), whole, failure);
    return reader && reader->meta().last_included_index == parsed.file.last.index &&
           reader->meta().configuration.founding_id == parsed.file.founding_id && reader->verify();
}

std::optional<std::vector<FileSizes>> plan_upload(BackupDisk& disk, const FileSizes& local,
                                                  const FileSizes& remote, std::uint64_t number,
                                                  const Checkpoint& checkpoint) {
    std::map<std::string, std::map<std::uint64_t, BackupDirectory>> stores;
    FileSizes last_step;
    for (const auto& [name, bytes] : local) {
        const BackupPath path = BackupPath::parse(name).value_or(BackupPath());
        if (path.kind == BackupPath::Kind::store_file) {
            stores[path.store]
                .try_emplace(path.number, disk.files(),
                             relative_generation_path(path.store, path.number))
                .first->second.accept(path.file);
        } else if ((path.kind == BackupPath::Kind::since || path.number == number) &&
                   !remote.contains(name)) {
            last_step[name] = bytes;
        }
    }
    for (const auto& [store, mark] : checkpoint) {
        const auto found = stores[store].find(mark.generation);
        if (mark.generation != 0 &&
            (found == stores[store].end() || !found->second.has_index(mark.index))) {
            return std::nullopt;
        }
    }
    // The default store says which others exist, so it comes after them.
    std::vector<FileSizes> steps;
    std::vector<FileSizes> default_steps;
    for (const auto& [store, generations] : stores) {
        const auto mark = checkpoint.contains(store) ? checkpoint.at(store) : StoreMark();
        std::vector<FileSizes>& own = store == fsm::default_store_name ? default_steps : steps;
        std::size_t step = 0;
        for (const auto& [generation, directory] : generations) {
            for (const BackupFile& file : in_upload_order(directory)) {
                const std::string name = directory.path_of(file);
                const bool is_later =
                    generation == mark.generation && file.after.index > mark.index;
                if (!is_later && !remote.contains(name)) {
                    own.resize(std::max(own.size(), step + 1));
                    own[step++][name] = local.at(name);
                }
            }
        }
    }
    steps.insert(steps.end(), default_steps.begin(), default_steps.end());
    steps.push_back(std::move(last_step));
    return steps;
}

}  // namespace cairn::server
