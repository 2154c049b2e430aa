#include "server/backup/retention.h"

#include <algorithm>
#include <ranges>
#include <vector>

#include "server/backup/checked_folders.h"
#include "server/base/duration.h"

namespace cairn::server {

void BackupPruner::remove_expired(std::uint64_t newest_checkpoint) {
    const auto now = state_.now();
    if (now < next_removal_at_) {
        return;
    }
    next_removal_at_ = now + std::chrono::nanoseconds(
                                 std::min(options_.keep_ns.value_or(INT64_MAX), 60 * ns_per_s));
    remove_checkpoints(newest_checkpoint);
    const auto reference = stores_.find(options_.all_stores ? saved_default_store : "");
    if (options_.keep_ns && reference != stores_.end()) {
        remove_generations(reference->second);
    }
}

// The last checkpoint of each generation of the default store stays, because it shows how long that
// cluster ran.
void BackupPruner::remove_checkpoints(std::uint64_t newest_number) {
    const std::string& root = options_.directory;
    const std::string& store = saved_default_store;
    const std::string newest = checkpoint_path(root, newest_number);
    const std::vector<std::uint64_t> numbers = list_checkpoints(state_.files(), root);
    std::map<std::string, bool> may_expire;  // by the path of the generation
    for (const std::uint64_t number : numbers | std::views::reverse) {
        const std::string path = checkpoint_path(root, number);
        std::string bytes;
        // A failed read proves no damage, so that file stays. `verify` warns of it.
        if (!state_.disk.is_seen_by_all_copies(path) ||
            !read_whole_file(state_.files(), path, bytes)) {
            continue;
        }
        const std::optional<CheckpointFile> old = decode_checkpoint(bytes);
        const std::string generation = generation_path(store_backup_path(root, store),
                                                       old ? old->marks.at(store).generation : 0);
        const auto [known, is_last] = may_expire.try_emplace(generation);
        if (is_last) {
            known->second = cluster_.may_expire(generation);
        }
        CheckedFolders folders(state_.files());
        if (path != newest && ((!is_last && known->second) ||
                               (!is_backup_directory(folders, generation) && folders.status()))) {
            state_.record(state_.remover.remove(path, newest));
        }
    }
}

// A generation that has ended expires when `reference` has covered --keep since then.
void BackupPruner::remove_generations(const StoreFollower& reference) {
    const std::string& root = options_.directory;
    for (const std::string& name : options_.all_stores ? list_saved_stores(state_.files(), root)
                                                       : std::vector<std::string>(1)) {
        const std::string path = name.empty() ? root : store_backup_path(root, name);
        for (const std::uint64_t generation : list_generations(state_.files(), path)) {
            const std::string folder = generation_path(path, generation);
            const bool is_current =
                stores_.contains(name) && stores_.at(name).generation() == generation;
            if (!is_current && cluster_.may_expire(folder)) {
                state_.record(BackupStore(folder, {}, state_, state_.remover)
                                  .remove_all_if([&](std::int64_t end_ns) {
                                      return reference.covered_ns(end_ns) >= options_.keep_ns;
                                  }));
            }
        }
        if (!stores_.contains(name)) {
            state_.disk.remove_if_empty(path);  // the folder stays if it has generations
        }
    }
}

}  // namespace cairn::server
