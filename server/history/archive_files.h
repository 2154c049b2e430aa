// The names of the files in an archive's directory, and their deletion. Only for archive.cc.
#pragma once

#include <charconv>
#include <optional>
#include <string>
#include <string_view>

#include <spdlog/spdlog.h>

#include "server/history/file_writer.h"

namespace cairn::history {

inline constexpr std::string_view sealed_ending = ".changes";
inline constexpr std::string_view newest_name = "newest.part";
inline constexpr std::string_view filler_name = "copied.part";

inline std::string sealed_name(const fsm::Cursor& after) {
    return fmt::format("{:020}-{:010}{}", after.index, after.position, sealed_ending);
}

inline std::optional<fsm::Cursor> parse_sealed_name(std::string_view name) {
    fsm::Cursor after;
    const std::string_view position = name.substr(name.find('-') + 1);
    std::from_chars(name.data(), name.data() + name.size(), after.index);
    std::from_chars(position.data(), position.data() + position.size(), after.position);
    return sealed_name(after) == name ? std::optional(after) : std::nullopt;
}

inline void remove_file(raft::FileSystem& files, const std::string& path) {
    if (const IoResult<void> removed = files.remove(path);
        !removed && !raft::is_missing(removed.error())) {
        spdlog::warn("can't delete {}: {}", path, removed.error().message());
    }
}

// After an I/O error, the directory can have files that the archive doesn't know of. This deletes
// those that may have changes up to `place`, and returns whether there were any.
inline bool remove_strays(const FileOptions& options, const fsm::Cursor& place, bool is_filling) {
    const auto names = options.files->list(options.directory);
    if (!names) {
        if (!raft::is_missing(names.error())) {
            spdlog::warn("can't look for forgotten changes in {}: {}; the next start does",
                         options.directory, names.error().message());
        }
        return false;
    }
    bool has_found = false;
    for (const std::string& name : *names) {
        const std::optional<fsm::Cursor> after = parse_sealed_name(name);
        const bool is_written = name == newest_name || (is_filling && name == filler_name);
        if (after ? *after < place : name.ends_with(".part") && !is_written) {
            remove_file(*options.files, options.directory + "/" + name);
            has_found = true;
        }
    }
    return has_found;
}

}  // namespace cairn::history
