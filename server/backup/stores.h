// What the tools and the command line need to know about the stores of a backup or a data
// directory.
//
// For any thread.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/stores/catalog.h"
#include "raft/disk/file_system.h"

namespace cairn::server {

// The beginning of a backup or snapshot file that contains its catalog.
inline constexpr std::size_t backup_head_bytes = 2 * fsm::catalog_bytes_max;

// The catalog in those first bytes, without a check of the file. It is empty for a backup from
// before stores and for something that is no backup. None if it can't be read.
std::optional<fsm::Catalog> catalog_in_head(std::string_view head);

// Returns the names of the published stores, sorted.
std::vector<std::string> store_names(const fsm::Catalog& catalog);

// The id of the store that has this entry of DIR/stores; 0 if it is something else.
fsm::StoreId store_id_of(const std::string& name);

// A directory that doesn't exist counts as empty.
raft::IoResult<std::vector<std::string>> list_if_there(raft::FileSystem& files,
                                                       const std::string& directory);

}  // namespace cairn::server
