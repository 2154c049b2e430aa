#include "server/client/backup/retention.h"

#include <algorithm>
#include <ranges>
#include <vector>

#include <unistd.h>

#include "server/base/duration.h"
#include "server/client/backup/backup_files.h"

namespace cairn::client {

void Retention::remove_expired(std::uint64_t newest_checkpoint) {
    const auto now = std::chrono::steady_clock::now();
    if (now < next_removal_at_) {
        return;
    }
    next_removal_at_ = now + std::chrono::nanoseconds(std::min(options_.keep_ns.value_or(INT64_MAX),
                                                               60 * server::ns_per_s));
    remove_checkpoints(newest_checkpoint);
    const auto reference =
        stores_.find(options_.all_stores ? std::string(fsm::default_store_name) : "");
    if (options_.keep_ns && reference != stores_.end()) {
        remove_generations(reference->second);
    }
}

// The last checkpoint of each generation of the default store stays, because it shows how long that
// cluster ran.
void Retention::remove_checkpoints(std::uint64_t newest_number) {
    const std::string& root = options_.directory;
    const std::string store(fsm::default_store_name);
    const std::string newest = server::checkpoint_path(root, newest_number);
    const std::vector<std::uint64_t> numbers =
        server::list_checkpoints(raft::posix_file_system(), root);
    std::map<std::string, bool> may_expire;  // by the path of the generation
    for (const std::uint64_t number : numbers | std::views::reverse) {
        const std::string path = server::checkpoint_path(root, number);
        if (!is_seen_by_all_copies(path)) {
            continue;
        }
        const std::optional<server::Checkpoint> old =
            server::read_checkpoint(raft::posix_file_system(), path);
        const std::string generation = server::generation_path(
            server::store_backup_path(root, store), old ? old->at(store).generation : 0);
        const auto [known, is_last] = may_expire.try_emplace(generation);
        if (is_last) {
            known->second = cluster_.may_expire(generation);
        }
        if (path != newest &&
            ((!is_last && known->second) ||
             !server::is_backup_directory(raft::posix_file_system(), generation))) {
            state_.fail_unless_empty(state_.remover.remove(path, newest));
        }
    }
}

// A generation that has ended expires when `reference` has covered --keep since then.
void Retention::remove_generations(const StoreFollower& reference) {
    const std::string& root = options_.directory;
    for (const std::string& name : options_.all_stores
                                       ? server::list_saved_stores(raft::posix_file_system(), root)
                                       : std::vector<std::string>(1)) {
        const std::string path = name.empty() ? root : server::store_backup_path(root, name);
        for (const std::uint64_t generation :
             server::list_generations(raft::posix_file_system(), path)) {
            const std::string folder = server::generation_path(path, generation);
            const bool is_current =
                stores_.contains(name) && stores_.at(name).generation() == generation;
            if (!is_current && cluster_.may_expire(folder)) {
                state_.fail_unless_empty(
                    BackupStore(folder, {}, state_.remover).remove_all_if([&](std::int64_t end_ns) {
                        return reference.covered_ns(end_ns) >= options_.keep_ns;
                    }));
            }
        }
        if (!stores_.contains(name)) {
            ::rmdir(path.c_str());  // it stays if it has generations
        }
    }
}

}  // namespace cairn::client
