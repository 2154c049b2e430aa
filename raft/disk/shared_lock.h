// For tools that read a data directory: makes sure that no node uses it. Several tools may hold the
// lock at once. It writes nothing, so that it also works on read-only media. A directory without a
// lock file counts as unused.
#pragma once

#include <memory>
#include <string>

#include "raft/base/descriptor.h"

namespace cairn::raft {

class SharedLock {
 public:
    // Returns null and fills `error` (one line) if a node uses the directory, or it can't be
    // checked.
    static std::unique_ptr<SharedLock> acquire(const std::string& directory, std::string& error);

 private:
    Descriptor file_;  // not open: there is no lock file
};

}  // namespace cairn::raft
