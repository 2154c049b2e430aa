// The functions of backup_layout.h take a folder that can't be listed for an empty one. A caller
// that chooses among generations gives them this view of its files and then asks for status(),
// because it would otherwise take an older generation for the newest. For one thread; blocks.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "server/backup/read_only_files.h"
#include "server/base/expected.h"
#include "server/base/printable.h"

namespace cairn::server {

class CheckedFolders final : public ReadOnlyFileSystem {
 public:
    explicit CheckedFolders(raft::FileSystem& files) : files_(files) {}

    // The folders that may exist, but couldn't be listed.
    const std::map<std::string, Error>& failures() const { return failures_; }
    Expected<> status() const {
        return failures_.empty() ? Expected<>() : failures_.begin()->second;
    }

    raft::IoResult<std::vector<std::string>> list(const std::string& directory) override {
        raft::IoResult<std::vector<std::string>> names = files_.list(directory);
        if (!names && !raft::is_missing(names.error()) &&
            names.error() != boost::system::errc::not_a_directory) {
            failures_.emplace(directory, Error::at(in_quotes(directory, 1000), names.error()));
        }
        return names;
    }
    raft::IoResult<std::unique_ptr<raft::File>> open(const std::string& path,
                                                     OpenMode mode) override {
        if (mode != OpenMode::read) {
            return read_only_error();
        }
        return files_.open(path, mode);
    }
    raft::IoResult<bool> exists(const std::string& path) override { return files_.exists(path); }

 private:
    raft::FileSystem& files_;
    std::map<std::string, Error> failures_;
};

}  // namespace cairn::server
