// Builds a state from etcd's keys and leases, whether they come from a snapshot or a running etcd.
//
// For one thread.
#pragma once

#include <cstdint>
#include <string_view>

#include "fsm/etcd/leases.h"
#include "fsm/state_machine.h"
#include "server/base/expected.h"

namespace mvccpb {
class KeyValue;
}

namespace cairn::server {

struct EtcdKey {
    // The result refers to the message's strings.
    static EtcdKey of(const mvccpb::KeyValue& message);
    // Whether etcd can have this key at `revision`.
    bool has_possible_revisions(fsm::Index revision) const;

    std::string_view name;
    std::string_view value = {};
    std::int64_t create_revision = 0;
    std::int64_t mod_revision = 0;
    std::int64_t version = 0;  // 0: the key was deleted
    fsm::LeaseId lease = 0;
};

struct EtcdImport {
    // Call this first. The revision becomes the applied index.
    Expected<> begin(std::int64_t revision);
    bool has_lease(fsm::LeaseId id) const;
    // The lease gets its whole TTL, which is positive. Does nothing if it exists.
    void add_lease(fsm::LeaseId id, std::int64_t granted_ttl_s);
    // The key is new, and its lease has been added. It keeps its revisions and version. The error
    // can contain any bytes.
    Expected<> add_key(const EtcdKey& found);

    fsm::StateMachine machine;
    std::uint64_t keys = 0;
    std::uint64_t leases = 0;
    std::uint64_t keys_with_raised_version = 0;  // from 1 to 2, because they had been modified
};

}  // namespace cairn::server
