// The certificates that a TLS context depends on, and whether the other side would accept them.
//
// For any thread. Times are Unix times.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include <openssl/types.h>

namespace cairn::raft {

struct TlsFiles;

struct TlsCertificate {
    std::string name;  // for people, with its file: the CA "CN=Cairn CA" in ca.crt
    std::int64_t from_s = 0;
    std::int64_t until_s = 0;

    // A sentence such as "NAME expired at TIME", with what is true at that time.
    std::string text(std::int64_t now_s) const;
};

struct TlsChain {
    // The context's own certificate and its issuers, as far as the files have them.
    std::vector<TlsCertificate> own;
    // CAs that only other members, or clients, may depend on. Those that had expired are left out.
    std::vector<TlsCertificate> other_cas;
    // Why the certificate isn't fit for its use, or isn't from a CA of the context. Empty: it is.
    std::string objection;

    // Why `own` isn't valid at that time, or an empty string.
    std::string time_fault(std::int64_t now_s) const;
};

// Of a context that has loaded these files.
TlsChain read_tls_chain(SSL_CTX* context, const TlsFiles& files);

}  // namespace cairn::raft
