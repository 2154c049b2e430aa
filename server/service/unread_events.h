// Events that a stream hub keeps for readers who haven't taken them yet. It can let go of them at
// any time: those readers then keep only a cursor, and go on from the node's history.
//
// For the gateway thread.
#pragma once

#include <chrono>

#include "server/base/auto_unlink_hook.h"
#include "server/budget/charge.h"

namespace cairn::server {

class UnreadEvents : public AutoUnlinkHook {
 public:
    using Time = std::chrono::steady_clock::time_point;

    virtual ~UnreadEvents() = default;
    // It is in the account of the slowest reader.
    virtual const Charge& charge() const = 0;
    // Lets go of what only the slowest readers need. May destroy this object.
    virtual void drop() = 0;

    Time active_at;  // when the slowest reader last took something
};

}  // namespace cairn::server
