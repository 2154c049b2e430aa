// Delays the signals that ask a command to end, so that it can take back a request first.
//
// The process must have no other thread while an object exists.
#pragma once

#include <csignal>
#include <stop_token>
#include <thread>

#include "raft/base/descriptor.h"

namespace cairn::client {

class Interruption {
 public:
    // It covers SIGINT, SIGTERM, SIGHUP and SIGQUIT, unless they are ignored or blocked. Without
    // descriptors to spare, they keep their usual effect.
    Interruption();
    // If such a signal has come, it ends the process now.
    ~Interruption();
    Interruption(const Interruption&) = delete;
    Interruption& operator=(const Interruption&) = delete;

    // The signal requests this stop, on another thread.
    std::stop_token token() const { return stop_.get_token(); }

 private:
    sigset_t earlier_mask_{};
    Descriptor signals_;
    Descriptor end_;
    std::stop_source stop_;
    std::thread watcher_;
};

}  // namespace cairn::client
