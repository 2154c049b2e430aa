#include "server/backup/file_remover.h"

#include <algorithm>
#include <vector>

#include "server/backup/backup_layout.h"

namespace cairn::server {

Expected<> FileRemover::remove(const std::string& path, const std::string& replacement) {
    RAFT_RETURN_IF_FAILED(disk_.remove(path));
    if (!options_.copy_to.empty()) {
        const std::size_t root_bytes = options_.directory.size() + 1;
        retired_[path.substr(root_bytes)] = replacement.substr(root_bytes);
    }
    return {};
}

Expected<> FileRemover::give_up_before(std::int64_t utc_ns) {
    if (!options_.all_stores) {
        return {};
    }
    const std::vector<std::uint64_t> times = list_since_times(disk_.files(), options_.directory);
    const std::uint64_t newest = times.empty() ? 0 : times.back();
    const auto since =
        std::max(newest, static_cast<std::uint64_t>(std::max<std::int64_t>(utc_ns, 1)));
    since_path_ = server::since_path(options_.directory, since);
    if (since == newest) {
        return {};
    }
    // The file is empty, so that a full disk can still be pruned.
    RAFT_RETURN_IF_FAILED(disk_.publish(since_path_, ""));
    const std::string earlier = std::exchange(written_path_, since_path_);
    // The paths are equal if somebody deleted the file, and it was just written again.
    return earlier.empty() || earlier == since_path_ ? Expected<>() : remove(earlier, since_path_);
}

}  // namespace cairn::server
