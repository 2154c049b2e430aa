// Rebuilds the state of a moment from a continuous backup, and checks such a backup.
//
// For one thread; blocks. The directory has been listed. Needs memory for one state.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "server/backup/backup_directory.h"
#include "server/backup/remote_files.h"
#include "server/base/moment.h"

namespace cairn::server {

struct ReadBackup {
    std::optional<LoadedSnapshot> backup;
    std::string error;        // why there is no backup
    bool is_damaged = false;  // otherwise it couldn't be read, or never had that moment
};

// Reads the newest state if `moment` is nullopt. The result depends only on the files and on its
// last_included_index: reading that index gives the same state. Damaged files are an error only if
// no others replace them.
//
// Pass `remote` if the directory is in one. Then only the files that lead to the moment are read.
// A clock error goes unnoticed if neither these files nor the names of the others show it.
ReadBackup read_moment(BackupDirectory& directory, const std::optional<Moment>& moment,
                       RemoteFiles* remote = nullptr);
// Judges by the names of the files, and by what has been read so far.
bool has_moment(const BackupDirectory& directory, const Moment& moment);
// Downloads what read_moment() will need from these directories, in few calls.
void fetch_moments(RemoteFiles& remote,
                   const std::vector<std::pair<BackupDirectory*, std::optional<Moment>>>& moments);

// Both times are UTC, and included.
struct BackupPeriod {
    std::int64_t first_ns = 0;
    std::int64_t last_ns = 0;
};
// When each store was in the catalog, by name.
using StoreLifetimes = std::map<std::string, std::vector<BackupPeriod>>;

// Reads all files and replays their changes. The result is what `cairn verify --json` prints;
// "sound" is false if there are holes or damage. Holes before `since_ns` are left by an unfinished
// deletion, and don't count; 0: that time is unknown. It adds to `lifetimes`. With `warnings`,
// damaged files that no moment since `since_ns` needs are listed there, and don't count either.
nlohmann::ordered_json verify_backup_directory(BackupDirectory& directory, std::int64_t since_ns,
                                               StoreLifetimes& lifetimes,
                                               std::vector<std::string>* warnings = nullptr);
// Formats the report's ranges and problems for the user, one per line.
std::string backup_report_text(const nlohmann::ordered_json& report,
                               const std::string& indent = "");

}  // namespace cairn::server
