// Checks that a node that has applied a forget shows nothing of the forgotten past, whoever asks.
// A read that began before that may still finish with it.
#pragma once

#include <cstdint>
#include <functional>
#include <map>

#include "server/store/backend.h"
#include "tests/sim/reference.h"

namespace cairn::sim {

class ForgetCheck {
 public:
    ForgetCheck(const Reference& reference, Trace& trace) : reference_(reference), trace_(trace) {}

    void on_start();
    void on_stop();
    // While the node is down: whether the cluster has forgotten more since it stopped.
    bool has_missed_one() const { return reference_.forgotten_at(UINT64_MAX) > stopped_at_; }
    void on_request(const server::AnyRequest& request, raft::Index applied_index);
    void on_answer(const server::Request& request);

 private:
    const Reference& reference_;
    Trace& trace_;
    std::map<const server::Request*, std::function<void()>> checks_;  // of unanswered requests
    // What the cluster had forgotten when the node last stopped, and when it started.
    raft::Index stopped_at_ = 0;
    raft::Index started_at_ = 0;
    bool has_caught_up_ = false;  // with a forget that it missed in between
};

}  // namespace cairn::sim
