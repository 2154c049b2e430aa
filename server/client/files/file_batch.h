// Replaces many files, each as an AtomicFile does, and makes their content durable together.
//
// For one thread; blocks. The destructor removes the files that commit() hasn't renamed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>

#include "raft/base/descriptor.h"
#include "server/base/atomic_file.h"
#include "server/base/expected.h"

namespace cairn::client {

// Decides whether a sync of the whole file system replaces one for each file. The former also waits
// for the data of other programs, so all of them together may write only as much as a disk does in
// the time of the single syncs.
class SyncBudget {
 public:
    explicit SyncBudget(std::size_t total_file_count);
    // `unwritten_bytes` are those of the whole machine.
    bool take(std::size_t file_count, std::uint64_t unwritten_bytes);

 private:
    std::uint64_t left_bytes_;
};

class FileBatch {
 public:
    // The count is of all files that the caller is going to add, with any number of commits.
    explicit FileBatch(std::size_t total_file_count);
    ~FileBatch();
    FileBatch(const FileBatch&) = delete;
    FileBatch& operator=(const FileBatch&) = delete;

    // The caller opens and fills the file. It has `name` in `folder`, and `path` in errors.
    server::AtomicFile& add(std::shared_ptr<const Descriptor> folder, std::string name,
                            std::string path, std::size_t size_bytes);
    void discard_last();
    // The number of files that haven't got their names yet.
    std::size_t size() const { return files_.size() - renamed_count_; }
    bool is_full() const;

    // Syncs the files, and renames them in their order. After a crash, old files may be back. After
    // an error, which is a printable line, only size() and the destructor may be used.
    server::Expected<> commit();

 private:
    struct File {
        File(std::shared_ptr<const Descriptor> its_folder, std::string name, std::string its_path);

        std::shared_ptr<const Descriptor> folder;
        server::AtomicFile file;
        std::string path;
    };

    bool sync_file_system();
    void clear();

    const std::size_t files_max_;
    SyncBudget budget_;
    std::deque<File> files_;
    std::size_t renamed_count_ = 0;
    std::size_t size_bytes_ = 0;
};

}  // namespace cairn::client
