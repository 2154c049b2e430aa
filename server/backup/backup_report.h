// `cairn verify` for a backup directory. For one thread; blocks. Needs memory for one store.
#pragma once

#include <string>

#include <nlohmann/json.hpp>

#include "server/backup/backup_reader.h"

namespace cairn::server {

// Checks all generations of all stores. Returns what --json prints, and sets `text` for people.
nlohmann::ordered_json verify_backups(BackupReader& reader, std::string& text);

}  // namespace cairn::server
