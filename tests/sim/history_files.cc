#include "tests/sim/history_files.h"

#include <algorithm>

#include "server/history/change_file.h"

namespace cairn::sim {

raft::IoResult<void> HistoryFiles::remove(const std::string& path) {
    if (path.ends_with(".changes")) {
        trace_.sometimes("history file deleted");
        const std::string directory = path.substr(0, path.rfind('/'));
        if (must_go(directory, path)) {
            // Only an injected fault makes it unreadable, and that excuses the loss anyway.
            if (const auto file = history::ChangeFile::open(files_, path)) {
                on_pruned_(directory, (*file)->last().place.index);
            }
        }
    }
    return files_.remove(path);
}

// Whether this is the oldest file, and the sealed files leave no space for another one. A file
// takes at least one block, and is sealed at a sixteenth of the limit at the latest.
bool HistoryFiles::must_go(const std::string& directory, const std::string& path) const {
    constexpr std::uint64_t block_bytes = 4096;
    std::vector<std::string> sealed = files_.paths();
    std::erase_if(sealed, [&directory](const std::string& each) {
        return !each.starts_with(directory) || !each.ends_with(".changes");
    });
    if (sealed.empty() || std::ranges::min(sealed) != path) {
        return false;
    }
    std::uint64_t bytes = std::min(swarm_.history_file_bytes, swarm_.history_disk_bytes / 16 + 1);
    for (const std::string& each : sealed) {
        bytes += std::max<std::uint64_t>(files_.content(each).size(), block_bytes);
    }
    return bytes > swarm_.history_disk_bytes;
}

}  // namespace cairn::sim
