// Where the files of a continuous backup are. For any thread; blocks.
//
//   DIR/  DIR/generation-N/            the backup of one store
//   DIR/stores/NAME/generation-N/      the backup of all stores,
//   DIR/checkpoints/N.checkpoint       and how far each of them had come
//   DIR/TIME.since                     empty; --follow should have every moment since then (ns)
//   DIR/.copy-to/                      the state of --copy-to, which is no part of the backup
//
// A generation (backup_directory.h) has one unbroken history. A store gets the next one when it is
// replaced or goes back to an earlier state. Numbers only grow, and no file ever changes. Readers
// need only names and contents, so any tool can copy the directory, in any order.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "fsm/history/history.h"
#include "fsm/stores/catalog.h"
#include "raft/disk/file_system.h"
#include "server/backup/checkpoint.h"
#include "server/base/duration.h"

namespace cairn::server {

inline const std::string saved_default_store(fsm::default_store_name);

// A copy of the directory takes at most this long.
inline constexpr std::int64_t copy_time_max_ns = ns_per_s * 61 * 60;

std::string checkpoint_path(const std::string& root, std::uint64_t number);
std::string since_path(const std::string& root, std::uint64_t utc_ns);
std::string copy_state_path(const std::string& root);
std::string store_backup_path(const std::string& root, const std::string& store);
// Generation 0 is the store's directory itself.
std::string generation_path(const std::string& store_path, std::uint64_t generation);

// These are sorted, and empty if the directory can't be listed.
std::vector<std::uint64_t> list_checkpoints(raft::FileSystem& files, const std::string& root);
std::vector<std::uint64_t> list_since_times(raft::FileSystem& files, const std::string& root);
std::vector<std::string> list_saved_stores(raft::FileSystem& files, const std::string& root);
// Leaves out generations without files.
std::vector<std::uint64_t> list_generations(raft::FileSystem& files, const std::string& store_path);

// Whether `cairn backup --all-stores` has written to the directory.
bool is_cluster_backup(raft::FileSystem& files, const std::string& root);

}  // namespace cairn::server
