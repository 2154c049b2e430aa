// Creates or replaces a file so that readers, and a restart after a crash, see all of it or none.
//
// The content is written under a temporary name, which the destructor removes unless publish() has
// renamed it. So does a signal that ends the process. Destroy many files newest first, which takes
// constant time for each.
// Code that the simulation runs uses raft::write_file_atomically() instead.
// For one thread; blocks. Functions that return false set errno.
#pragma once

#include <atomic>
#include <string>

#include <fcntl.h>
#include <sys/types.h>

#include "raft/base/descriptor.h"

namespace cairn::server {

class AtomicFile {
 public:
    // Both paths must be on one file system. Relative ones start at `directory`, which must stay
    // open.
    AtomicFile(std::string path, std::string temporary_path, int directory = AT_FDCWD);
    ~AtomicFile();
    AtomicFile(const AtomicFile&) = delete;
    AtomicFile& operator=(const AtomicFile&) = delete;

    // Starts with an empty file, also if a killed process or an earlier call has left one.
    [[nodiscard]] bool open(mode_t mode = 0600);
    int descriptor() const { return file_.get(); }
    const std::string& temporary_path() const { return temporary_path_; }

    // Makes the content durable and closes the file. Fails with EBUSY if another process has taken
    // the temporary name meanwhile.
    [[nodiscard]] bool close();
    // The same without the sync, after syncfs() has made the content durable.
    [[nodiscard]] bool close_synced();
    // Closes the file if it is open, and renames it. After a crash, the old file may be back.
    [[nodiscard]] bool rename();
    // Like rename(), and makes the new name durable.
    [[nodiscard]] bool publish();

 private:
    static void remove_and_end(int signal);
    bool close_if_named();

    const std::string path_;
    const std::string temporary_path_;
    const int directory_;
    Descriptor file_;
    std::atomic<bool> owns_temporary_ = false;
    std::atomic<AtomicFile*> earlier_ = nullptr;  // the signal handler follows these links
};

}  // namespace cairn::server
