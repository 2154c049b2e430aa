// Reads the keys and leases of a running etcd through its JSON gateway, for `cairn backup
// --from-etcd`. Changes nothing there.
//
// For the main thread; blocks. The whole state is in memory, as it will be in each node.
#pragma once

#include <cstdint>
#include <string>

#include "fsm/state_machine.h"
#include "server/base/endpoint.h"
#include "server/base/parse_result.h"
#include "server/client/session/connection.h"

namespace cairn::client {

struct EtcdState {
    // Its applied index is etcd's revision, and each value keeps its revisions and version. Leases
    // have their whole TTL again.
    fsm::StateMachine machine;
    std::uint64_t cluster_id = 0;
    std::uint64_t keys = 0;
    std::uint64_t leases = 0;
    fsm::Index later_revision = 0;  // etcd's, after everything was read
};

// Uses the TLS files and the timeout of `connection`, and the user in ETCDCTL_USER. The error is
// one printable line. Says on standard error what it has read.
server::ParseResult<EtcdState> read_etcd(const server::Endpoint& etcd,
                                         const Connection& connection);

}  // namespace cairn::client
