// The processes below this one, as /proc shows them.
//
// Any thread. Only a child subreaper (prctl(2)) finds them all: otherwise a process leaves the tree
// when its parent ends. Without a /proc of this process's PID namespace, none are found.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <vector>

#include <sys/types.h>

namespace cairn::client {

struct ProcessEntry {
    pid_t id = 0;
    char state = 0;  // as in ps
    pid_t parent = 0;
    pid_t group = 0;
    pid_t session = 0;
    std::uint64_t start_ticks = 0;      // tells it from a later process with the same id
    std::uint64_t ignored_signals = 0;  // bit 0 is signal 1

    bool ignores(int signal) const { return ((ignored_signals >> (signal - 1)) & 1U) != 0; }
};

// None if there is no such process.
std::optional<ProcessEntry> read_process(pid_t id);

// Parents come before their children. It includes those that have ended and aren't reaped yet.
std::vector<ProcessEntry> list_descendants();

struct Killed {
    bool found_any = false;
    pid_t refused = 0;  // one that this user may not kill
};

// One round of SIGKILL, except for the `spared` processes and those below them. A process that
// forks can escape a round, so repeat it until none is left. `shared_session` also has processes
// that aren't descendants.
Killed kill_descendants(pid_t shared_session, const std::set<pid_t>& spared = {});

}  // namespace cairn::client
