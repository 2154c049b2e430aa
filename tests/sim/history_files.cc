#include "tests/sim/history_files.h"

#include <algorithm>

#include "server/history/file_span.h"

namespace cairn::sim {
namespace {

std::vector<std::string> sealed_paths(raft::test::MemoryFileSystem& files,
                                      const std::string& directory) {
    std::vector<std::string> sealed = files.paths();
    std::erase_if(sealed, [&directory](const std::string& each) {
        return !each.starts_with(directory) || !each.ends_with(".changes");
    });
    return sealed;
}

// The last entry that is unreadable without this file: its own, or one that has a source in it.
raft::Index last_dependent_entry(raft::test::MemoryFileSystem& files, const std::string& path) {
    const auto file = history::ChangeFile::open(files, path);
    if (!file) {
        return 0;
    }
    const raft::Index own = (*file)->last().place.index;
    raft::Index last = own;
    for (const std::string& each : sealed_paths(files, path.substr(0, path.rfind('/')))) {
        const auto later = history::ChangeFile::open(files, each);
        if (later && history::span_of(**later, 0).needs_sources_until(own)) {
            last = std::max<raft::Index>(last, (*later)->footer().last_referrer().index());
        }
    }
    return last;
}

}  // namespace

raft::Index last_if_seemingly_pruned(raft::test::MemoryFileSystem& files, const std::string& path) {
    const std::string directory = path.substr(0, path.rfind('/'));
    const std::vector<std::string> paths = files.paths();
    if (std::ranges::count(paths, directory + "/short") == 0 ||
        std::ranges::min(sealed_paths(files, directory)) != path) {
        return 0;
    }
    return last_dependent_entry(files, path);
}

raft::IoResult<void> HistoryFiles::remove(const std::string& path) {
    if (path.ends_with(".changes")) {
        trace_.sometimes("history file deleted");
        const std::string directory = path.substr(0, path.rfind('/'));
        if (must_go(directory, path)) {
            // Only an injected fault makes it unreadable, and that excuses the loss anyway.
            on_pruned_(directory, last_dependent_entry(files_, path));
        }
    } else if (path.ends_with(".names")) {
        trace_.sometimes("history digest deleted");
    }
    return files_.remove(path);
}

// Whether this is the oldest file, and the sealed files leave no space for another one. A file
// takes at least one block, and is sealed at a sixteenth of the limit at the latest.
bool HistoryFiles::must_go(const std::string& directory, const std::string& path) const {
    constexpr std::uint64_t block_bytes = 4096;
    const std::vector<std::string> sealed = sealed_paths(files_, directory);
    if (sealed.empty() || std::ranges::min(sealed) != path) {
        return false;
    }
    std::uint64_t bytes = std::min(swarm_.history_file_bytes, swarm_.history_disk_bytes / 16 + 1);
    for (const std::string& each : files_.paths()) {
        if (each.starts_with(directory) &&
            (each.ends_with(".changes") || each.ends_with(".names"))) {
            bytes += std::max<std::uint64_t>(files_.content(each).size(), block_bytes);
        }
    }
    return bytes > swarm_.history_disk_bytes;
}

}  // namespace cairn::sim
