#include "server/history/orphan_files.h"

#include <algorithm>
#include <cstdlib>
#include <string>
#include <vector>

#include <spdlog/spdlog.h>

#include "server/history/archive_files.h"

namespace cairn::history {

bool OrphanFiles::is_due(const fsm::Cursor& place, std::int64_t utc_ns) const {
    return place > searched_until_ ||
           (failed_at_ns_ && std::abs(utc_ns - *failed_at_ns_) >= backoff_ns_);
}

bool OrphanFiles::remove_until(const fsm::Cursor& place, const FileOptions& options,
                               std::initializer_list<const FileWriter*> writers,
                               std::int64_t utc_ns) {
    constexpr std::int64_t backoff_ns_min = 1'000'000'000;
    constexpr std::int64_t backoff_ns_max = 60 * backoff_ns_min;
    const auto names = options.files->list(options.directory);
    bool is_complete = names || raft::is_missing(names.error());
    if (!is_complete) {
        spdlog::warn("can't look for forgotten changes in {}: {}", options.directory,
                     names.error().message());
    }
    bool has_removed = false;
    for (const std::string& name : names ? *names : std::vector<std::string>()) {
        const std::optional<fsm::Cursor> after = parse_sealed_name(name);
        const std::string path = options.directory + "/" + name;
        const bool is_written = std::ranges::any_of(writers, [&path](const FileWriter* writer) {
            return writer != nullptr && writer->owns(path);
        });
        if (after ? *after < place : name.ends_with(".part") && !is_written) {
            const bool is_gone = remove_file(*options.files, path);
            has_removed = has_removed || is_gone;
            is_complete = is_complete && is_gone;
        }
    }
    if (is_complete && has_failed()) {
        spdlog::info("deleted the forgotten changes in {}", options.directory);
    }
    searched_until_ = place;
    failed_at_ns_ = is_complete ? std::nullopt : std::optional(utc_ns);
    backoff_ns_ = is_complete ? 0 : std::clamp(2 * backoff_ns_, backoff_ns_min, backoff_ns_max);
    return has_removed;
}

}  // namespace cairn::history
