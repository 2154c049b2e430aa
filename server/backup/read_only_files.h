// Bases for showing bytes that are no plain file to the reader of snapshots.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "raft/disk/file_system.h"

namespace cairn::server {

inline boost::system::error_code read_only_error() {
    return make_error_code(boost::system::errc::read_only_file_system);
}

class ReadOnlyFile : public raft::File {
 public:
    raft::IoResult<void> write_at(std::uint64_t, std::span<const std::string_view>) override {
        return read_only_error();
    }
    raft::IoResult<void> sync() override { return read_only_error(); }
};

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

// Has one file, under any name.
class OneFileSystem : public ReadOnlyFileSystem {
 public:
    raft::IoResult<bool> exists(const std::string&) override { return true; }
    raft::IoResult<std::vector<std::string>> list(const std::string&) override {
        return make_error_code(boost::system::errc::not_a_directory);
    }
};

}  // namespace cairn::server
