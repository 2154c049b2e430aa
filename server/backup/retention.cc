#include "server/backup/retention.h"

#include <algorithm>
#include <ranges>
#include <vector>

#include "server/backup/checked_folders.h"
#include "server/base/duration.h"

namespace cairn::server {

void BackupPruner::remove_expired() {
    const auto now = state_.now();
    if (now < next_removal_at_) {
        return;
    }
    next_removal_at_ = now + std::chrono::nanoseconds(
                                 std::min(options_.keep_ns.value_or(INT64_MAX), 60 * ns_per_s));
    remove_checkpoints();
    const auto reference = stores_.find(options_.all_stores ? saved_default_store : "");
    if (options_.keep_ns && reference != stores_.end()) {
        remove_generations(reference->second, {});
    }
}

void BackupPruner::free_space(const ListedPositions& positions) {
    for (auto& [name, store] : stores_) {
        if (const auto listed = positions.find(name); listed != positions.end()) {
            store.choose_generation(listed->second);
        }
        if (cluster_.may_expire(store.generation_folder())) {
            store.free_space();
        }
    }
    // Otherwise a restore may need an older checkpoint, and the generations that it names.
    if (options_.all_stores && !checkpoints_.is_newest()) {
        return;
    }
    remove_checkpoints();
    const std::string name = options_.all_stores ? saved_default_store : "";
    const StoreFollower& reference = stores_.at(name);
    if (options_.keep_ns && cluster_.may_expire(reference.generation_folder())) {
        remove_generations(reference, positions);
    }
}

// The last checkpoint of each generation of the default store stays, because it shows how long that
// cluster ran.
void BackupPruner::remove_checkpoints() {
    const std::string& root = options_.directory;
    const std::string& store = saved_default_store;
    const std::string newest = checkpoint_path(root, checkpoints_.number());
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
void BackupPruner::remove_generations(const StoreFollower& reference,
                                      const ListedPositions& listed) {
    const std::string& root = options_.directory;
    for (const std::string& name : options_.all_stores ? list_saved_stores(state_.files(), root)
                                                       : std::vector<std::string>(1)) {
        const std::string path = name.empty() ? root : store_backup_path(root, name);
        for (const std::uint64_t generation : list_generations(state_.files(), path)) {
            const std::string folder = generation_path(path, generation);
            // A listed store that no checkpoint names yet has no follower before its first step.
            const bool is_current = stores_.contains(name)
                                        ? stores_.at(name).generation() == generation
                                        : listed.contains(name);
            const Checkpoint& marks = checkpoints_.marks();
            const bool is_marked = marks.contains(name) && marks.at(name).generation == generation;
            if (!is_current && !is_marked && cluster_.may_expire(folder)) {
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
