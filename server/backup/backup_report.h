// `cairn verify` for a backup directory. For one thread; blocks. Needs memory for one store.
#pragma once

#include <optional>
#include <string>

#include <nlohmann/json.hpp>

#include "server/backup/backup_reader.h"

namespace cairn::server {

struct BackupReport {
    nlohmann::ordered_json json;  // what --json prints
    std::string text;             // the same for people
    Expected<> result;            // its text is already in the report
    // The remote failed only after the check of the moment, so the result holds.
    bool has_estimated_periods = false;
};

// Checks all generations of all stores.
BackupReport verify_all_files(BackupListing& listing, ShowProgress progress = nullptr);
// Checks only what a restore of that moment reads, which is the newest by default. To list the
// periods, it may read more of the default store (store_lifetimes.h).
BackupReport verify_one_moment(BackupListing& listing, const std::optional<Moment>& to,
                               ShowProgress progress = nullptr, InDoubt in_doubt = InDoubt::refuse);

}  // namespace cairn::server
