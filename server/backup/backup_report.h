// `cairn verify` for a backup directory. For one thread; blocks. Needs memory for one store.
#pragma once

#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "server/backup/backup_reader.h"

namespace cairn::server {

// Checks all generations of all stores. Returns what --json prints, and sets `text` for people.
// With `warnings`, damaged files that the backup doesn't need are listed there, and are no problem.
nlohmann::ordered_json verify_backups(BackupReader& reader, std::string& text,
                                      std::vector<std::string>* warnings = nullptr);

}  // namespace cairn::server
