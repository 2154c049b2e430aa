// Builds a state from etcd's keys and leases, whether they come from a snapshot or a running etcd.
//
// For one thread.
#pragma once

#include <cstdint>

#include "fsm/etcd/leases.h"
#include "fsm/state_machine.h"
#include "server/base/expected.h"

namespace mvccpb {
class KeyValue;
}

namespace cairn::server {

// Whether etcd can have this key at `revision`.
bool has_possible_revisions(const mvccpb::KeyValue& key, fsm::Index revision);

struct EtcdImport {
    // Call this first. The revision becomes the applied index.
    Expected<> begin(std::int64_t revision);
    bool has_lease(fsm::LeaseId id) const;
    // The lease gets its whole TTL, which is positive. Does nothing if it exists.
    void add_lease(fsm::LeaseId id, std::int64_t granted_ttl_s);
    // The key is new, and its lease has been added. It keeps its revisions and version. The error
    // can contain any bytes.
    Expected<> add_key(const mvccpb::KeyValue& found);

    fsm::StateMachine machine;
    std::uint64_t keys = 0;
    std::uint64_t leases = 0;
    std::uint64_t keys_with_raised_version = 0;  // from 1 to 2, because they had been modified
};

}  // namespace cairn::server
