// Writes and ages files so that other programs can copy a backup meanwhile. Any thread; blocks.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace cairn::client {

// Writes the file atomically and durably. Returns an empty string, or what failed.
std::string publish_backup_file(const std::string& path, std::string_view bytes);

// Whether the file has been there for over an hour. Every copy that is still running has then seen
// it, so the files that it supersedes can go.
bool is_seen_by_all_copies(const std::string& path);

// Returns a number for a generation or checkpoint. It follows the clock, so that a new directory
// doesn't reuse the names in an old copy.
std::uint64_t next_backup_number(std::uint64_t last);

}  // namespace cairn::client
