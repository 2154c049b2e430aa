// The process between cairn and a command, which ends everything that the command has started.
//
// It is a child subreaper, so no process can leave its tree. It keeps the deadlines itself and
// kills the tree as soon as its socket to cairn closes, so it also works when cairn is stopped or
// killed. It has a name and a process group of its own and blocks all signals, so that what is
// aimed at cairn misses it. ChildProcess is the other end of the socket.
#pragma once

#include <csignal>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <map>
#include <string>
#include <vector>

#include <sys/types.h>

namespace cairn::client {

constexpr std::int64_t no_deadline_ns = std::numeric_limits<std::int64_t>::max();

struct GuardedCommand {
    std::vector<std::string> words;
    sigset_t signal_mask{};
    bool inherits_input = true;   // otherwise it reads the input of the order `start`
    bool takes_terminal = false;  // the one on standard input
    pid_t shared_group = 0;       // the process group that it joins; 0: a new one
};

// From cairn to the guard. Times are those of Clock::steady_ns().
struct GuardOrder {
    enum class Kind : std::int32_t {
        start,         // followed by the variables, each "NAME=value\0", and the input
        signal,        // to all processes of the command
        note_signal,   // the processes in `group` have got the signal from elsewhere
        signal_first,  // only to the first process of the command
        clear,         // ends the tree, sparing SIGTERM to those that got a signal; the guard stays
        deadline,      // replaces the times, unless the end has begun
        end,           // begins the end: the guard exits with status 0 once its tree is empty
    };
    Kind kind = Kind::start;
    std::int32_t signal = 0;
    std::int64_t group = 0;            // 0: all
    std::int64_t terminate_at_ns = 0;  // SIGTERM, which also begins the end
    std::int64_t kill_at_ns = 0;       // SIGKILL
    std::uint64_t variables_bytes = 0;
    std::uint64_t input_bytes = 0;
};

// From the guard to cairn.
struct GuardReport {
    enum class Kind : std::int32_t {
        exited,     // `number` is the exit status of the command
        cut_short,  // the same, but the end had begun
        refused,    // `number` is a process that this user may not kill; sent once
        cleared,    // the tree is empty after the order `clear`
    };
    Kind kind = Kind::exited;
    std::int32_t number = 0;
};

// Both block. False: the other end is gone.
bool send_whole(int socket, const void* data, std::size_t bytes);
bool receive_whole(int socket, void* data, std::size_t bytes);

// Each "NAME=value" with a NUL after it.
std::string join_variables(const std::map<std::string, std::string>& variables);

// Replaces this process by the command, or exits as a shell would if it can't be run.
[[noreturn]] void execute(const std::vector<std::string>& words, std::string& joined_variables);

// For a process that was just forked. Replaces what ps shows, so that `pkill cairn` and `pkill -f`
// don't match it.
void rename_process(const char* name);

// For a process that was just forked.
[[noreturn]] void run_guard(const GuardedCommand& command, int socket) noexcept;

}  // namespace cairn::client
