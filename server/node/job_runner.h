// The way from the Raft thread to the snapshot thread, which all stores share.
#pragma once

#include <functional>

namespace cairn::server {

// Runs `work` on the snapshot thread, then `done` on the Raft thread, in the order of run() and
// never before it returns.
class JobRunner {
 public:
    virtual ~JobRunner() = default;
    // False if too many jobs wait; then neither is called.
    virtual bool run(std::function<void()> work, std::function<void()> done) = 0;
    // For a job that has freed much memory and is about to allocate as much.
    virtual void release_free_memory() {}
};

}  // namespace cairn::server
