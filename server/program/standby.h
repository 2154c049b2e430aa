// The network side of a node that is no member yet, or no longer. It probes other nodes and
// responds to their probes, and takes no part in Raft. On HTTP, /livez succeeds,
// /v1/cluster/init serves `cairn init`, and all other requests get 503 with the node's status.
//
// For the main thread. It serves on a thread of its own until it is destroyed.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "raft/peers/tls.h"
#include "server/base/address.h"
#include "server/base/expected.h"
#include "server/lifecycle/evidence.h"

namespace cairn::server {

// Every status begins with this, so that nodes can tell a standby from a cluster.
inline constexpr std::string_view standby_status_prefix = "This node is not a member of a cluster.";

struct StandbyOptions {
    Address http;  // the node listens on this address and on `raft`
    Address raft;
    std::shared_ptr<raft::TlsIdentity> clients;  // null: no TLS, like `members`
    std::shared_ptr<raft::TlsIdentity> members;
    bool accepts_plaintext = false;
    std::vector<std::string> allowed_hosts;  // for these two, see ApiOptions
    std::vector<std::string> allowed_origins;
};

class Standby {
 public:
    explicit Standby(const StandbyOptions& options);
    ~Standby();

    // Fails if it can't listen.
    Expected<> start();
    // A new status is logged. `cairn init` needs the token with this hash; empty: none.
    void show(Presence presence, std::string admin_token_hash);
    Inbox take_inbox();
    // Sends the probes concurrently and fills in their results. Blocks for a few seconds at most.
    std::vector<PeerProbe> send(std::vector<PeerProbe> probes);

 private:
    struct Server;
    std::unique_ptr<Server> server_;
};

}  // namespace cairn::server
