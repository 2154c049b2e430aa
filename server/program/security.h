// What protects a node from other machines: certificates, the administrator's token, the issuers,
// the audit log, and the refusal to start without protection.
//
// For the main thread. The certificates can be used by any thread.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "fsm/access/tokens.h"
#include "raft/peers/tls.h"
#include "server/base/expected.h"
#include "server/identity/configured_issuers.h"
#include "server/program/certificate_keeper.h"
#include "server/service/audit_log.h"
#include "server/settings/options.h"
#include "server/store/node_problem.h"

namespace cairn::server {

class NodeSecurity {
 public:
    // Reads the files that the options name.
    Expected<> load(const ServeOptions& options);
    // Reads --admin-token-file again.
    Expected<> load_token(const ServeOptions& options);
    // After load(): begins to log about the certificates. Others know this node by these hosts.
    void start(const std::string& http_host, const std::string& raft_host);
    // After SIGHUP: reads the certificates and issuers, and reopens the audit log. Doesn't block.
    void reload();
    // Returns the problems of the audit log, the certificates and the issuers, for any thread.
    NodeProblems problems() const;
    bool can_reload() const { return clients_ || members_ || audit_log_ || issuers_; }

    const std::shared_ptr<raft::TlsIdentity>& clients() const { return clients_; }  // null: no TLS
    const std::shared_ptr<raft::TlsIdentity>& members() const { return members_; }  // null: no TLS
    // The token of --admin-token-file, which must exist in the cluster.
    const std::optional<fsm::Token>& operator_token() const { return operator_token_; }
    const std::shared_ptr<AuditLog>& audit_log() const { return audit_log_; }  // null: none
    std::shared_ptr<Issuers> issuers() const { return issuers_; }              // null: none

 private:
    std::shared_ptr<raft::TlsIdentity> clients_;
    std::shared_ptr<raft::TlsIdentity> members_;
    std::optional<fsm::Token> operator_token_;
    std::shared_ptr<AuditLog> audit_log_;
    std::shared_ptr<ConfiguredIssuers> issuers_;
    std::optional<CertificateKeeper> keeper_;
};

// Refuses an address that other machines can reach and that isn't protected, unless --insecure
// allows it. `has_tokens`: whether the node's data has access tokens, as far as it is known.
Expected<> check_exposure(const ServeOptions& options, const Address& raft, bool has_tokens);

}  // namespace cairn::server
