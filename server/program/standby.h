// The network side of a node that is no member yet, or no longer. It probes other nodes and
// responds to their probes, and takes no part in Raft. On HTTP, /livez succeeds and all other
// requests get 503 with the node's status.
//
// For the main thread. It serves on a thread of its own until it is destroyed.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "raft/peers/handshake.h"
#include "raft/peers/tls.h"
#include "server/base/address.h"

namespace cairn::server {

// Every status begins with this, so that nodes can tell a standby from a cluster.
inline constexpr std::string_view standby_status_prefix = "This node is not a member of a cluster.";

struct StandbyOptions {
    raft::NodeId node_id = 0;
    Address http;  // to listen on, like `raft`
    Address raft;
    std::shared_ptr<raft::TlsIdentity> clients;  // null: no TLS, like `members`
    std::shared_ptr<raft::TlsIdentity> members;
    bool accepts_plaintext = false;
};

class Standby {
 public:
    explicit Standby(const StandbyOptions& options);
    ~Standby();

    // Returns an empty string, or why it can't listen.
    std::string start();
    // Full sentences. A new status is logged.
    void set_status(const std::string& status);
    // Probes with this cluster id learn that this node is empty; 0: none do.
    void offer_bootstrap(std::uint64_t cluster_id);
    // The last handshake of an established cluster that has this node's id as a member.
    std::optional<raft::Hello> last_caller() const;
    // Blocks for a few seconds at most. Without a reply, `failure` says why.
    std::optional<raft::HelloReply> probe(const Address& peer, const raft::Hello& hello,
                                          std::string& failure);

 private:
    struct Server;
    std::unique_ptr<Server> server_;
};

}  // namespace cairn::server
