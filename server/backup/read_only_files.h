// File systems that show bytes which are no plain file to the readers of backups.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "raft/disk/file_system.h"

namespace cairn::server {

inline boost::system::error_code read_only_error() {
    return make_error_code(boost::system::errc::read_only_file_system);
}

class ReadOnlyFileSystem : public raft::FileSystem {
 public:
    raft::IoResult<void> create_directories(const std::string&) override {
        return read_only_error();
    }
    raft::IoResult<void> rename(const std::string&, const std::string&) override {
        return read_only_error();
    }
    raft::IoResult<void> remove(const std::string&) override { return read_only_error(); }
    raft::IoResult<void> remove_tree(const std::string&) override { return read_only_error(); }
    raft::IoResult<void> sync_directory(const std::string&) override { return read_only_error(); }
};

// Has one file, under any name. It must outlive the files that it opens.
class OneFileSystem final : public ReadOnlyFileSystem {
 public:
    // Works like File::read_at(), and is never asked for bytes beyond the end.
    using Read = std::function<raft::IoResult<void>(std::uint64_t, std::size_t, std::string&)>;

    OneFileSystem(std::uint64_t bytes, Read read) : bytes_(bytes), read_(std::move(read)) {}

    raft::IoResult<std::unique_ptr<raft::File>> open(const std::string&, OpenMode) override {
        return std::unique_ptr<raft::File>(std::make_unique<OpenFile>(*this));
    }
    raft::IoResult<bool> exists(const std::string&) override { return true; }
    raft::IoResult<std::vector<std::string>> list(const std::string&) override {
        return make_error_code(boost::system::errc::not_a_directory);
    }

 private:
    class OpenFile final : public raft::File {
     public:
        explicit OpenFile(const OneFileSystem& files) : files_(files) {}

        raft::IoResult<void> read_at(std::uint64_t offset, std::size_t bytes,
                                     std::string& out) override {
            const std::uint64_t left = files_.bytes_ - std::min(offset, files_.bytes_);
            return files_.read_(offset, std::min<std::uint64_t>(bytes, left), out);
        }
        raft::IoResult<std::uint64_t> size() override { return files_.bytes_; }
        raft::IoResult<void> write_at(std::uint64_t, std::span<const std::string_view>) override {
            return read_only_error();
        }
        raft::IoResult<void> sync() override { return read_only_error(); }

     private:
        const OneFileSystem& files_;
    };

    const std::uint64_t bytes_;
    const Read read_;
};

}  // namespace cairn::server
