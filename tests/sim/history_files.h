// The disk as a node's histories use it. It measures a history whenever one of its files is
// deleted, so HistoryCheck needs no report from a node that may crash before it gives one.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "raft/core/types.h"
#include "tests/sim/swarm.h"
#include "tests/sim/trace.h"
#include "tests/support/memory_file_system.h"

namespace cairn::sim {

class HistoryFiles final : public raft::FileSystem {
 public:
    // The size limit required the deletion of the changes up to `last` from this directory.
    using OnPruned = std::function<void(const std::string& directory, raft::Index last)>;

    HistoryFiles(raft::test::MemoryFileSystem& files, const Swarm& swarm, Trace& trace,
                 OnPruned on_pruned)
        : files_(files), swarm_(swarm), trace_(trace), on_pruned_(std::move(on_pruned)) {}

    raft::IoResult<void> remove(const std::string& path) override;

    raft::IoResult<std::unique_ptr<raft::File>> open(const std::string& path,
                                                     OpenMode mode) override {
        return files_.open(path, mode);
    }
    raft::IoResult<void> create_directories(const std::string& path) override {
        return files_.create_directories(path);
    }
    raft::IoResult<void> rename(const std::string& from, const std::string& to) override {
        return files_.rename(from, to);
    }
    raft::IoResult<void> remove_tree(const std::string& path) override {
        return files_.remove_tree(path);
    }
    raft::IoResult<bool> exists(const std::string& path) override { return files_.exists(path); }
    raft::IoResult<std::vector<std::string>> list(const std::string& directory) override {
        return files_.list(directory);
    }
    raft::IoResult<void> sync_directory(const std::string& directory) override {
        return files_.sync_directory(directory);
    }
    std::optional<std::uint64_t> free_bytes(const std::string& directory) override {
        return files_.free_bytes(directory);
    }

 private:
    bool must_go(const std::string& directory, const std::string& path) const;

    raft::test::MemoryFileSystem& files_;
    const Swarm& swarm_;
    Trace& trace_;
    OnPruned on_pruned_;
};

// A node whose history is marked as short takes a missing oldest file for one that it has pruned,
// and doesn't write it again. Returns the last entry that needs such a file, and 0 for any other.
raft::Index last_if_seemingly_pruned(raft::test::MemoryFileSystem& files, const std::string& path);

}  // namespace cairn::sim
