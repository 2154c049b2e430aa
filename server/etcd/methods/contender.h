// One call of Lock or Campaign: puts its key into the queue (lock_support.h), and waits until that
// is the first. For the gateway thread.
//
// It follows only its own key and the one before it, so a release wakes one waiter. If the call
// fails or is given up, it removes the key, if need be after the call has ended.
//
// Calls with the same lease share a key, and a client often calls again as soon as it has given up.
// The removal must not take the lock from that later call, which may be on another node. So a call
// that finds the key writes it again, and a call removes only the version that it has written.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "server/etcd/methods/lock_support.h"

namespace cairn::server::etcd {

struct Candidacy {
    std::string name;
    fsm::LeaseId lease = 0;            // 0: see grant_session()
    std::optional<std::string> value;  // none: empty, or what the key has
    Status if_lost;                    // if its key is deleted while it waits
};

struct Acquired {
    Status status = {};  // the rest means nothing unless it is ok
    std::string key = {};
    fsm::LeaseId lease = 0;
    std::int64_t create_revision = 0;
    fsm::Index queued_revision = 0;  // of its write
    fsm::Index revision = 0;         // at which it was found to be the first
};

// For a method that waits. Settles the call's receipt.
Awaitable<Acquired> acquire(Call& call, Candidacy candidacy);

}  // namespace cairn::server::etcd
