// A temporary directory for decrypted files, which only this user can enter.
//
// The destructor removes it. If this process is killed, a child process does that. If both are
// killed, the next create() does. For one thread; blocks.
#pragma once

#include <memory>
#include <string>

#include <sys/types.h>

#include "raft/base/descriptor.h"
#include "server/base/expected.h"

namespace cairn::server {

class PrivateDirectory {
 public:
    // An empty `place` means TMPDIR.
    static Expected<std::unique_ptr<PrivateDirectory>> create(const std::string& place = "");
    ~PrivateDirectory();
    PrivateDirectory(const PrivateDirectory&) = delete;
    PrivateDirectory& operator=(const PrivateDirectory&) = delete;

    // The path is absolute.
    const std::string& path() const { return path_; }

 private:
    explicit PrivateDirectory(std::string path);
    // On failure, returns false and sets errno.
    bool start_cleaner();

    const std::string path_;
    const Descriptor lock_;  // shows other processes that the directory is in use
    Descriptor pipe_;        // the cleaner waits until it is closed
    pid_t cleaner_ = -1;
};

}  // namespace cairn::server
