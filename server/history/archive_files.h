// The names of the files in an archive's directory, and their deletion. For its thread.
#pragma once

#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include <spdlog/spdlog.h>

#include "server/history/file_writer.h"

namespace cairn::history {

inline constexpr std::string_view sealed_ending = ".changes";
inline constexpr std::string_view digest_ending = ".names";
inline constexpr std::string_view newest_name = "newest.part";
inline constexpr std::string_view filler_name = "copied.part";
// This empty file keeps ArchiveStatus::short_ns across a restart.
inline constexpr std::string_view short_marker_name = "short";
inline constexpr std::uint64_t small_file_bytes = std::uint64_t{64} << 10;

inline std::string sealed_name(const fsm::Cursor& after, std::string_view ending = sealed_ending) {
    return fmt::format("{:020}-{:010}{}", after.index, after.position, ending);
}

// Also takes the name of a digest.
inline std::optional<fsm::Cursor> parse_sealed_name(std::string_view name) {
    fsm::Cursor after;
    const std::string_view position = name.substr(name.find('-') + 1);
    std::from_chars(name.data(), name.data() + name.size(), after.index);
    std::from_chars(position.data(), position.data() + position.size(), after.position);
    return name == sealed_name(after) || name == sealed_name(after, digest_ending)
               ? std::optional(after)
               : std::nullopt;
}

// Other errors, such as missing permissions or a failed read, say nothing about the content.
inline bool proves_loss(const boost::system::error_code& error) {
    return error == damage_error() || raft::is_missing(error);
}

// Returns whether the file is gone, and logs a warning if it isn't.
inline bool remove_file(raft::FileSystem& files, const std::string& path) {
    const IoResult<void> removed = files.remove(path);
    if (!removed && !raft::is_missing(removed.error())) {
        spdlog::warn("can't delete {}: {}", path, removed.error().message());
        return false;
    }
    return true;
}

}  // namespace cairn::history
