// Finds out whether a signal that this process got has also reached its command.
//
// A terminal and `kill %1` signal a whole process group, and systemd a whole service. Passing such
// a signal on would double it, but it looks like any other. So an idle child process stands by,
// which gets only those. For the main thread, before others start.
#pragma once

#include <csignal>

#include <sys/types.h>

#include "raft/base/descriptor.h"

namespace cairn::client {

class SignalWitness {
 public:
    // `signals` must be blocked. `shares_group`: the command is in the group of this process.
    SignalWitness(const sigset_t& signals, bool shares_group);
    ~SignalWitness();
    SignalWitness(const SignalWitness&) = delete;
    SignalWitness& operator=(const SignalWitness&) = delete;

    // Whether the witness has just got this signal, too. False if it doesn't respond. Blocks for
    // some milliseconds.
    bool has_seen(int signal);

 private:
    Descriptor socket_;
    pid_t id_ = -1;
};

}  // namespace cairn::client
