// Sends a signal to the processes below this one so that each gets it once.
//
// Wrappers such as npm and some scripts pass a signal on to their children, and others don't. So
// all processes are stopped, get the signal, and continue one generation after the other. A signal
// that a parent passes on meanwhile finds the same one pending, and the kernel merges the two.
//
// For the guard (guard.h). Nothing blocks. Times are those of Clock::steady_ns().
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include <sys/types.h>

#include "server/client/processes/descendants.h"

namespace cairn::client {

class SignalRound {
 public:
    // Lists the processes that are to get the signal, parents first. Called until all are stopped.
    using Choose = std::function<std::vector<ProcessEntry>()>;
    // Called for each process that has got the signal.
    using OnSent = std::function<void(const ProcessEntry&)>;

    // No process stays stopped after `finish_at_ns`.
    SignalRound(int signal, Choose choose, OnSent on_sent, std::int64_t now_ns,
                std::int64_t finish_at_ns);

    // Does what is due. False: the round is over. Otherwise call it again after `step_ns`.
    bool advance(std::int64_t now_ns);
    // Does the rest at once.
    void finish() { advance(finish_at_ns_); }

    static constexpr std::int64_t step_ns = 5'000'000;

 private:
    struct Target {
        ProcessEntry process;
        int generation = 0;
        bool is_held = false;  // this round has stopped it
    };

    // False: some are still running.
    bool hold_all();
    bool has_settled(std::int64_t now_ns) const;

    const int signal_;
    const Choose choose_;
    const OnSent on_sent_;
    const std::int64_t send_at_ns_;  // even if a process doesn't stop
    const std::int64_t finish_at_ns_;
    std::map<pid_t, Target> targets_;
    int last_generation_ = 0;
    int continued_generation_ = -1;  // -1: the signal isn't sent yet
    std::int64_t continued_at_ns_ = 0;
};

}  // namespace cairn::client
