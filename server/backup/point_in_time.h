// Rebuilds the state of a moment from a continuous backup, and checks such a backup.
//
// For one thread; blocks. The directory has been listed. Needs memory for one state.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "server/backup/backup_directory.h"
#include "server/backup/checkpoint.h"
#include "server/base/moment.h"

namespace cairn::server {

// The files of a generation that lead to a moment.
struct MomentFiles {
    Moment moment;  // the newest moment is given as its index
    BackupRange range;
    BackupFile base;
    std::vector<BackupFile> changes;  // in order
};

// Without a moment, it chooses the newest. It reads nothing, and judges by the names of the files
// and by what has been read so far. Damaged files are an error only if no others replace them.
Expected<MomentFiles> plan_moment(const BackupDirectory& directory,
                                  const std::optional<Moment>& moment);
// The ranges on both sides of a period that can't be restored.
struct BackupGap {
    BackupRange before;
    BackupRange after;
};

// Returns nullopt unless the moment is between two ranges.
std::optional<BackupGap> gap_with(const BackupDirectory& directory, const Moment& moment);

// Whether the names, or the changes that were read, show that a clock may have been wrong.
bool has_doubtful_times(const BackupDirectory& directory);
// Which meaning to take of a moment that is in doubt (history::LocatedTime).
enum class InDoubt : std::uint8_t { refuse, earlier, later };
// Parses "earlier" or "later".
Expected<InDoubt> parse_in_doubt(const std::string& text);

// The two meanings of a moment. `other` equals `stamped` unless a clock was wrong.
struct MomentMeanings {
    struct Meaning {
        fsm::Index last_change = 0;  // of a value
        fsm::Index last_entry = 0;   // which may have changed only tokens or the list of stores
    };
    Meaning stamped;  // what the times of the changes say
    Meaning other;
};

// Returns nullopt if it has rejected a file, which needs another plan.
Expected<std::optional<MomentMeanings>> find_meanings(BackupDirectory& directory,
                                                      const MomentFiles& files);
// The result depends only on the files and on its last_included_index: reading that index gives the
// same state. Returns nullopt if it has rejected a file, which needs another plan.
std::optional<LoadedSnapshot> replay_moment(BackupDirectory& directory, const MomentFiles& files);

// When each store was in the catalog, by name.
using StoreLifetimes = std::map<std::string, std::vector<BackupPeriod>>;

// The time for which a base is the newest, and the files that cover it.
struct BaseSpan {
    BackupPeriod period;
    std::vector<BackupFile> changes;
};

// It judges by the names of the files.
BaseSpan span_of_base(const BackupDirectory& directory, const BackupFile& base);
// Replays the base's span, rejects damaged files, and adds to `lifetimes`.
void verify_from_base(BackupDirectory& directory, const BackupFile& base,
                      StoreLifetimes& lifetimes);

// Reads all files and replays their changes. The result is what `cairn verify --json` prints;
// "sound" is false if there are holes or damage. A gap that `cairn forget` has caused is "erased",
// and no hole. Holes before `since_ns` are left by an unfinished deletion, and don't count; 0: that
// time is unknown. It adds to `lifetimes`. A file that has expired or may be archived goes to
// `warnings`, if no moment since `since_ns` needs it.
nlohmann::ordered_json verify_backup_directory(BackupDirectory& directory, std::int64_t since_ns,
                                               StoreLifetimes& lifetimes,
                                               std::vector<std::string>& warnings);
// Returns the report's "ranges", from what is known so far.
nlohmann::ordered_json backup_ranges_json(const BackupDirectory& directory);
// Returns "from TIME (index N) to TIME (index N)" for one of those.
std::string backup_range_text(const nlohmann::ordered_json& range);
// Formats the report's ranges and problems for the user, one per line.
std::string backup_report_text(const nlohmann::ordered_json& report,
                               const std::string& indent = "");

}  // namespace cairn::server
