// Reads the keys and leases of a running etcd through its JSON gateway, for `cairn backup
// --from-etcd`. Changes nothing there.
//
// For the main thread; blocks. The whole state is in memory, as it will be in each node.
#pragma once

#include <cstdint>

#include "server/base/endpoint.h"
#include "server/client/session/connection.h"
#include "server/tools/etcd_import.h"

namespace cairn::client {

struct EtcdState : server::EtcdImport {
    std::uint64_t cluster_id = 0;
};

// Uses the TLS files and the timeout of `connection`, and the user in ETCDCTL_USER. Says on
// standard error what it has read. It can't read etcd's users, so it refuses an etcd that has some,
// unless `may_drop_users`. Throws Failure.
EtcdState read_etcd(const server::Endpoint& etcd, const Connection& connection,
                    bool may_drop_users);

}  // namespace cairn::client
