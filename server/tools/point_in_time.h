// Rebuilds the state of a moment from a continuous backup, and checks such a backup.
//
// For one thread; blocks. The directory has been listed. Needs memory for one state.
#pragma once

#include <optional>
#include <string>

#include <nlohmann/json.hpp>

#include "server/base/moment.h"
#include "server/tools/backup_directory.h"

namespace cairn::server {

struct ReadBackup {
    std::optional<LoadedSnapshot> backup;
    std::string error;        // if there is none
    bool is_damaged = false;  // otherwise it couldn't be read, or never had that moment
};

// Without a moment, the newest. The result depends only on the files and on its own
// last_included_index, which as a moment gives the same again. Damaged files are an error only if
// no others replace them.
ReadBackup read_moment(BackupDirectory& directory, const std::optional<Moment>& moment);

// Reads all files and replays their changes. The result is what `cairn verify --json` prints;
// "sound" is false if there are holes or damage.
nlohmann::ordered_json verify_backup_directory(BackupDirectory& directory);
// Its ranges and problems for people, a line each.
std::string backup_report_text(const nlohmann::ordered_json& report,
                               const std::string& indent = "");

}  // namespace cairn::server
