// The processes below this one, as /proc shows them.
//
// Any thread. Only a child subreaper (prctl(2)) finds them all: otherwise a process leaves the tree
// when its parent ends. Without a /proc of this process's PID namespace, none are found.
#pragma once

#include <set>

#include <sys/types.h>

namespace cairn::client {

// Including those that have ended and aren't reaped yet.
std::set<pid_t> find_descendants();

struct Killed {
    bool found_any = false;
    pid_t refused = 0;  // one that this user may not kill
};

// One round of SIGKILL, except for the `spared` processes and those below them. A process that
// forks can escape a round, so repeat it until none is left. `shared_session` also has processes
// that aren't descendants.
Killed kill_descendants(pid_t shared_session, const std::set<pid_t>& spared = {});

}  // namespace cairn::client
