// Passes work from the Raft thread to a thread that may block. Procedures use it through offload().
#pragma once

#include <functional>

namespace cairn::server {

struct JobRunner {
    using Job = std::function<void()>;

    // Runs `work` on the other thread, then `done` on the Raft thread, never before `run`
    // returns. A runner with one thread keeps the order of the calls. Returns false if too many
    // jobs wait; then neither is called. Only the snapshot thread refuses jobs; the users of the
    // others limit them.
    std::function<bool(Job work, Job done)> run;
};

}  // namespace cairn::server
