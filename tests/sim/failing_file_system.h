// A disk in memory on which one chosen operation fails, for tests that fail every operation once.
//
// Unlike MemoryFileSystem::operations(), it also counts what changes nothing: opens, reads, sizes,
// lists and exists(). Open files must not be used after the disk is destroyed.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "tests/support/memory_file_system.h"

namespace cairn::sim {

class FailingFileSystem : public raft::test::MemoryFileSystem {
 public:
    enum class Fault : std::uint8_t {
        error,       // EIO, once and without effect; but a sync loses what it should have kept
        power_loss,  // the operation has begun; it and all others fail until crash()
    };

    struct Strike {
        std::uint64_t number = 0;
        Fault fault = Fault::error;
        std::string operation;  // such as "read"
        std::string path;

        // Such as "an error at operation 7 (read /data/log)".
        std::string text() const {
            return std::string(fault == Fault::error ? "an error" : "a power loss") +
                   " at operation " + std::to_string(number) + " (" + operation + " " + path + ")";
        }
    };

    // Counts from zero again, and fails the operation with that number. The first is 1; with 0,
    // none fails.
    void arm(std::uint64_t number, Fault fault) {
        counted_ = 0;
        target_ = number;
        fault_ = fault;
        strike_.reset();
    }
    // No further operation fails. The count and the strike stay, and so does a loss of power.
    void disarm() { target_ = 0; }
    // Operations since arm(), without those that found no power.
    std::uint64_t counted() const { return counted_; }
    // Empty until the chosen operation is reached.
    const std::optional<Strike>& strike() const { return strike_; }
    bool has_power() { return !MemoryFileSystem::exists("/").has_error(); }

    raft::IoResult<std::unique_ptr<raft::File>> open(const std::string& path,
                                                     OpenMode mode) override {
        const bool creates = mode == OpenMode::create_new;
        auto file = attempt(creates ? "create" : "open", path, creates,
                            [&] { return MemoryFileSystem::open(path, mode); });
        RAFT_RETURN_IF_FAILED(file);
        return std::unique_ptr<raft::File>(
            std::make_unique<FailingFile>(*this, path, std::move(*file)));
    }
    raft::IoResult<void> create_directories(const std::string& path) override {
        return attempt("create_directories", path, false,
                       [&] { return MemoryFileSystem::create_directories(path); });
    }
    raft::IoResult<void> rename(const std::string& from, const std::string& to) override {
        return attempt("rename", from, true, [&] { return MemoryFileSystem::rename(from, to); });
    }
    raft::IoResult<void> remove(const std::string& path) override {
        return attempt("remove", path, true, [&] { return MemoryFileSystem::remove(path); });
    }
    raft::IoResult<void> remove_tree(const std::string& path) override {
        return attempt("remove_tree", path, true,
                       [&] { return MemoryFileSystem::remove_tree(path); });
    }
    raft::IoResult<bool> exists(const std::string& path) override {
        return attempt("exists", path, false, [&] { return MemoryFileSystem::exists(path); });
    }
    raft::IoResult<std::vector<std::string>> list(const std::string& directory) override {
        return attempt("list", directory, false, [&] { return MemoryFileSystem::list(directory); });
    }
    raft::IoResult<void> sync_directory(const std::string& directory) override {
        return attempt("sync_directory", directory, true,
                       [&] { return MemoryFileSystem::sync_directory(directory); });
    }

 private:
    class FailingFile final : public raft::File {
     public:
        FailingFile(FailingFileSystem& files, std::string path, std::unique_ptr<raft::File> file)
            : files_(files), path_(std::move(path)), file_(std::move(file)) {}

        raft::IoResult<void> write_at(std::uint64_t offset,
                                      std::span<const std::string_view> parts) override {
            return files_.attempt("write", path_, true,
                                  [&] { return file_->write_at(offset, parts); });
        }
        raft::IoResult<void> read_at(std::uint64_t offset, std::size_t size,
                                     std::string& out) override {
            out.clear();
            return files_.attempt("read", path_, false,
                                  [&] { return file_->read_at(offset, size, out); });
        }
        raft::IoResult<void> sync() override {
            return files_.attempt("sync", path_, true, [&] { return file_->sync(); });
        }
        raft::IoResult<std::uint64_t> size() override {
            return files_.attempt("size", path_, false, [&] { return file_->size(); });
        }
        void drop_cache() override { file_->drop_cache(); }

     private:
        FailingFileSystem& files_;
        std::string path_;
        std::unique_ptr<raft::File> file_;
    };

    // If the operation `changes` something, the base class knows what its failure leaves behind.
    template <class Operation>
    auto attempt(std::string_view name, const std::string& path, bool changes,
                 const Operation& operation) -> decltype(operation()) {
        constexpr auto code = boost::system::errc::io_error;
        if (is_in_operation_) {
            return operation();  // the base class calls itself
        }
        if (!has_power()) {
            return {boost::system::in_place_error, make_error_code(code)};
        }
        if (++counted_ != target_) {
            return uncounted(operation);
        }
        strike_ = {
            .number = counted_, .fault = fault_, .operation = std::string(name), .path = path};
        const std::uint64_t next = operations() + 1;
        if (fault_ == Fault::error) {
            fail_at(next, code);
        } else {
            power_off_at(next);
        }
        if (changes) {
            std::ignore = uncounted(operation);
        }
        if (operations() < next) {
            std::ignore = MemoryFileSystem::sync_directory("/");  // takes the fault, without effect
        }
        return {boost::system::in_place_error, make_error_code(code)};
    }

    template <class Operation>
    auto uncounted(const Operation& operation) -> decltype(operation()) {
        is_in_operation_ = true;
        auto result = operation();
        is_in_operation_ = false;
        return result;
    }

    std::uint64_t counted_ = 0;
    std::uint64_t target_ = 0;
    Fault fault_ = Fault::error;
    std::optional<Strike> strike_;
    bool is_in_operation_ = false;
};

}  // namespace cairn::sim
