// Reports to the cluster which backups are safely stored, so that it can show their age. Blocks.
#pragma once

#include <optional>
#include <string>

#include "server/backup/dependencies.h"
#include "server/client/api/endpoints.h"

namespace cairn::client {

using server::SavedTimes;

// Tries each node once. Returns a warning, or none after a success.
std::optional<std::string> confirm_backups(const SavedTimes& saved, const Endpoints& endpoints);

// Sets the modification time of the file to the oldest of the times, of which there must be one.
// It creates the file if necessary, and keeps its content. Returns a warning if that fails.
std::optional<std::string> write_stamp(const SavedTimes& saved, const std::string& path);

}  // namespace cairn::client
