#include "server/client/backup/file_remover.h"

#include <algorithm>
#include <cerrno>
#include <vector>

#include <unistd.h>

#include "server/backup/backup_layout.h"
#include "server/client/backup/backup_files.h"
#include "server/client/terminal/output.h"

namespace cairn::client {

std::string FileRemover::remove(const std::string& path, const std::string& replacement) {
    if (::unlink(path.c_str()) != 0 && errno != ENOENT) {
        return system_error(path);
    }
    if (!options_.copy_to.empty()) {
        const std::size_t root_bytes = options_.directory.size() + 1;
        retired_[path.substr(root_bytes)] = replacement.substr(root_bytes);
    }
    return {};
}

std::string FileRemover::give_up_before(std::int64_t utc_ns) {
    if (!options_.all_stores) {
        return {};
    }
    const std::vector<std::uint64_t> times =
        server::list_since_times(raft::posix_file_system(), options_.directory);
    const std::uint64_t newest = times.empty() ? 0 : times.back();
    const auto since =
        std::max(newest, static_cast<std::uint64_t>(std::max<std::int64_t>(utc_ns, 1)));
    since_path_ = server::since_path(options_.directory, since);
    if (since == newest) {
        return {};
    }
    // The file is empty, so that a full disk can still be pruned.
    const std::string error = publish_backup_file(since_path_, "");
    const std::string earlier = std::exchange(written_path_, since_path_);
    return error.empty() && !earlier.empty() ? remove(earlier, since_path_) : error;
}

}  // namespace cairn::client
