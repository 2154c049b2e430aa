#include "server/program/security.h"

#include <chrono>
#include <ctime>
#include <string>
#include <utility>
#include <vector>

#include <boost/algorithm/string/join.hpp>
#include <spdlog/fmt/fmt.h>

#include "raft/disk/file_system.h"
#include "server/base/duration.h"
#include "server/base/rfc3339.h"
#include "server/base/token_text.h"
#include "server/client/api/http_client.h"

namespace cairn::server {
namespace {

// Leaves `identity` null if no certificate is configured.
Expected<> load_identity(const std::string& option, raft::TlsFiles files,
                         std::shared_ptr<raft::TlsIdentity>& identity) {
    if (files.certificate.empty()) {
        return {};
    }
    identity = std::make_shared<raft::TlsIdentity>(std::move(files));
    const std::string error = identity->load();
    return error.empty() ? Expected<>() : Error::invalid(option + ": " + error);
}

fsm::Token administrator(const std::string& text) {
    fsm::Token token;
    token.hash = token_hash(text);
    token.id = fsm::token_id_of(token.hash);
    token.name = "operator";
    token.grants = {{"", fsm::Access::admin}};
    return token;
}

// Neither problem makes the node unready: certificates tend to expire on all nodes at once, and
// open connections keep working.
void add_certificate_problem(std::string_view option, const raft::TlsIdentity* identity,
                             NodeProblems& problems) {
    if (identity == nullptr) {
        return;
    }
    const std::shared_ptr<raft::TlsContext> context = identity->get();
    const std::int64_t now_s = std::time(nullptr);
    const std::int64_t expires_s = context->expires_s();
    const auto text = [&](std::string_view verb) {
        return fmt::format("The certificate of {}, or a CA that it uses, {} at {}.", option, verb,
                           rfc3339_text(expires_s * ns_per_s));
    };
    if (expires_s <= now_s) {
        problems.add_warning(ProblemKind::certificate_expired, text("expired"));
    } else if (!context->chain().time_fault(now_s).empty()) {
        problems.add_warning(ProblemKind::certificate_expired,
                             fmt::format("The certificate of {} isn't valid yet.", option));
    } else if (expires_s - now_s < certificate_warning_s) {
        problems.add_warning(ProblemKind::certificate_expiring, text("expires"));
    }
}

// A new client for each request reads the file of the CA again.
Expected<IssuerResponse> request_from_issuer(const IssuerRequest& request,
                                             const std::stop_token& stop) {
    HttpQuestion question{request.form.empty() ? "GET" : "POST",
                          request.url.target,
                          {{"Host", request.url.host},
                           {"Accept", "application/json, application/jwk-set+json"},
                           {"User-Agent", "cairn"}},
                          request.form};
    if (!request.form.empty()) {
        question.headers.emplace_back("Content-Type", "application/x-www-form-urlencoded");
    }
    if (!request.authorization.empty()) {
        question.headers.emplace_back("Authorization", request.authorization);
    }
    HttpClient client({.token = {}, .ca = request.ca, .ca_option = "ca"});
    HttpReply reply = client.ask(request.url.endpoint, question,
                                 {.timeout = std::chrono::seconds(10), .stop = stop});
    if (!reply.failure.empty()) {
        return Error::unavailable(reply.failure);
    }
    return IssuerResponse{reply.status, std::move(reply.body), std::move(reply.cache_control)};
}

}  // namespace

NodeProblems NodeSecurity::problems() const {
    NodeProblems problems;
    if (std::optional<std::string> fault = audit_log_ ? audit_log_->check() : std::nullopt) {
        problems.add_unready(ProblemKind::audit_log_failed, std::move(*fault));
    }
    add_certificate_problem("--tls-cert", clients_.get(), problems);
    add_certificate_problem("--peer-cert", members_.get(), problems);
    if (const auto names = issuers_ ? issuers_->without_keys() : std::vector<std::string>();
        !names.empty()) {
        problems.add_warning(ProblemKind::issuer_no_keys,
                             "This node has no usable keys for the JWTs of these issuers: " +
                                 boost::join(names, ", ") + ".");
    }
    return problems;
}

Expected<> NodeSecurity::load(const ServeOptions& options) {
    RAFT_RETURN_IF_FAILED(load_identity(
        options.client_ca.empty() ? "--tls-cert" : "--tls-cert and --client-ca",
        {options.tls_cert, options.tls_key, "", options.client_ca, options.require_client_cert},
        clients_));
    RAFT_RETURN_IF_FAILED(load_identity(
        "--peer-cert", {options.peer_cert, options.peer_key, options.peer_ca}, members_));
    RAFT_RETURN_IF_FAILED(load_token(options));
    if (!options.issuers.empty()) {
        issuers_ = std::make_shared<ConfiguredIssuers>(options.issuers, request_from_issuer);
        if (const Expected<> started = issuers_->start(); !started) {
            return Error::invalid("--issuers: " + started.error().text);
        }
    }
    if (!options.audit_log.empty()) {
        std::string error;
        audit_log_ = AuditLog::open(options.audit_log, error);
        if (!audit_log_) {
            return Error::unavailable("--audit-log: " + error);
        }
    }
    return {};
}

Expected<> NodeSecurity::load_token(const ServeOptions& options) {
    if (!options.admin_token_file.empty()) {
        const Expected<std::string> text = read_token_file(options.admin_token_file);
        if (!text) {
            return Error::invalid("--admin-token-file: " + text.error().text);
        }
        if (is_password_token_text(*text)) {
            return Error::invalid(
                "--admin-token-file: this is the token of a user's password, which "
                "ends with that password; use one from cairn token create --admin");
        }
        operator_token_ = administrator(*text);
    }
    return {};
}

// A certificate that isn't valid doesn't prevent the start: the clock may be wrong for a moment,
// the other certificate may work, and a new file can replace it.
void NodeSecurity::start(const std::string& http_host, const std::string& raft_host) {
    std::vector<CertificateKeeper::Kept> kept = {{"--tls-cert", clients_, http_host},
                                                 {"--peer-cert", members_, raft_host}};
    std::erase_if(kept, [](const CertificateKeeper::Kept& one) { return !one.identity; });
    if (!kept.empty() && !keeper_) {
        keeper_.emplace(std::move(kept));
    }
}

void NodeSecurity::reload() {
    if (audit_log_) {
        audit_log_->reopen();
    }
    if (keeper_) {
        keeper_->reload();
    }
    if (issuers_) {
        issuers_->reload();
    }
}

Expected<> check_exposure(const ServeOptions& options, const Address& raft, bool has_tokens) {
    if (options.insecure) {
        return {};
    }
    const auto refuse = [](const std::string& address, const std::string& protection) {
        return Error::invalid(address + " is open to other machines: protect it with " +
                              protection + ", or allow everybody with --insecure");
    };
    if (options.is_exposed()) {
        const std::string address = options.http.is_loopback() ? "--etcd " + options.etcd->text()
                                                               : "--http " + options.http.text();
        if (options.tls_cert.empty()) {
            return refuse(address, "--tls-cert and --tls-key");
        }
        if (options.admin_token_file.empty() && !has_tokens) {
            return refuse(address, "an administrator's token in --admin-token-file");
        }
    }
    if (!raft.is_loopback() && options.peer_cert.empty()) {
        return refuse("--raft " + raft.text(), "--peer-cert, --peer-key and --peer-ca");
    }
    return {};
}

}  // namespace cairn::server
