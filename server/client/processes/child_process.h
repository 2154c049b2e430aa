// Runs a command so that no process that it starts outlives this object or this process.
//
// A guard process (guard.h) does the work. If the guard is killed, this process inherits its tree
// and ends it. A signal that asks this process to end reaches each process of the command once. For
// the main thread, one at a time, and before other threads start: the signals of the process belong
// to it meanwhile. Times are those of Clock::steady_ns().
#pragma once

#include <chrono>
#include <csignal>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include <sys/types.h>

#include "raft/base/descriptor.h"
#include "server/client/processes/guard.h"
#include "server/client/processes/signal_witness.h"

namespace cairn::client {

class ChildProcess {
 public:
    enum class Role : std::uint8_t {
        // Runs once, in place of this process: it gets standard input and the terminal.
        job,
        // Runs many times, each with its own input, and shares the terminal with this process.
        handler,
        // Runs many times, as if in place of this process: it shares standard input and the
        // terminal, and its first process gets SIGHUP and other signals that needn't end it.
        service,
    };

    struct Ended {
        // As in a shell: 128 and the signal if one ended it, 126 or 127 if it couldn't be run.
        int status = 0;
        bool is_cut_short = false;  // by a deadline or kill_all()
    };

    ChildProcess(std::vector<std::string> command, Role role);
    // Without finish(), the guard kills what is left.
    ~ChildProcess();
    ChildProcess(const ChildProcess&) = delete;
    ChildProcess& operator=(const ChildProcess&) = delete;

    // Only while the command isn't running. `variables` are by name.
    void start(const std::map<std::string, std::string>& variables, std::string_view input = {});

    // Any thread. Replaces when all processes get SIGTERM and SIGKILL, unless it is too late.
    void set_deadline(std::int64_t terminate_at_ns, std::int64_t kill_at_ns);
    // Any thread.
    void kill_all();
    // Any thread. Ends the current or the next wait().
    void wake() const;

    // Waits until something happens, or for `timeout_ms` unless that is -1. Returns how the command
    // ended, once for each start(). The processes that it started may go on.
    std::optional<Ended> wait(int timeout_ms = -1);

    // Sends SIGTERM to the processes that no signal has told to end, and SIGKILL to all after
    // `timeout`, which it reports. Without one, only set_deadline() limits their time. Returns how
    // the command ended, when it can be started again.
    Ended stop(std::optional<std::chrono::milliseconds> timeout);

    // Ends all processes, first gently, and waits for that. False: one of another user goes on. A
    // job waits even for those, until another signal tells it to stop.
    bool finish();

    // The last signal that asked this process to end, or 0.
    int stop_signal() const { return stop_signal_; }
    // False: nothing can be started any more.
    bool has_guard() const { return socket_.is_open() && !is_guard_gone_; }

 private:
    sigset_t block_signals();
    void send(const GuardOrder& order, std::string_view variables = {},
              std::string_view input = {});
    void take_signals();
    void pass_on(int signal);
    void note_interrupt(int status);
    void reap_children();
    std::optional<Ended> take_report();
    Ended bury_guard();
    void note_refusal(pid_t id);

    const Role role_;
    GuardedCommand command_;
    Descriptor signals_;
    std::optional<SignalWitness> witness_;
    Descriptor wakeups_;
    Descriptor socket_;
    std::mutex sending_;
    std::set<pid_t> inherited_;  // from the program that this process was before exec
    pid_t guard_ = -1;
    std::optional<int> guard_status_;       // of waitpid()
    Ended ended_{.status = 128 + SIGKILL};  // of the last start()
    bool is_guard_gone_ = false;
    bool is_running_ = false;
    bool is_clearing_ = false;
    bool has_survivor_ = false;
    int stop_signal_ = 0;
    unsigned stop_signals_ = 0;
};

}  // namespace cairn::client
