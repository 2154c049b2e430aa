#include "raft/peers/tls_chain.h"

#include <algorithm>
#include <array>
#include <ctime>
#include <memory>
#include <new>

#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "raft/peers/tls.h"

namespace cairn::raft {
namespace {

std::int64_t unix_time_of(const ASN1_TIME* time) {
    std::tm parts{};
    ASN1_TIME_to_tm(time, &parts);
    return ::timegm(&parts);
}

std::string utc_text(std::time_t time_s) {
    std::tm parts{};
    ::gmtime_r(&time_s, &parts);
    std::array<char, 32> text{};
    return {text.data(), std::strftime(text.data(), text.size(), "%Y-%m-%dT%H:%M:%SZ", &parts)};
}

TlsCertificate describe_certificate(X509* certificate, const std::string& kind,
                                    const std::string& file) {
    std::array<char, 200> subject{};  // OpenSSL escapes what isn't printable
    X509_NAME_oneline(X509_get_subject_name(certificate), subject.data(), subject.size());
    return {"the " + kind + " \"" + (subject[0] == '/' ? &subject[1] : "") + "\" in " + file,
            unix_time_of(X509_get0_notBefore(certificate)),
            unix_time_of(X509_get0_notAfter(certificate))};
}

bool has_certificate(STACK_OF(X509) * certificates, const X509* wanted) {
    for (int i = 0; i < sk_X509_num(certificates); ++i) {
        if (X509_cmp(sk_X509_value(certificates, i), wanted) == 0) {
            return true;
        }
    }
    return false;
}

// Keeps the first error that isn't about time, and lets OpenSSL complete the chain.
int note_first_objection(int is_valid, X509_STORE_CTX* check) {
    int& first = *static_cast<int*>(X509_STORE_CTX_get_app_data(check));
    const int error = X509_STORE_CTX_get_error(check);
    if (is_valid == 0 && first == X509_V_OK && error != X509_V_ERR_CERT_HAS_EXPIRED &&
        error != X509_V_ERR_CERT_NOT_YET_VALID) {
        first = error;
    }
    return 1;
}

struct FreeCertificates {
    void operator()(STACK_OF(X509) * certificates) const {
        sk_X509_pop_free(certificates, X509_free);
    }
};
using Certificates = std::unique_ptr<STACK_OF(X509), FreeCertificates>;

// The chain that a peer with the same CAs builds. It prefers issuers that are valid now.
Certificates build_chain(SSL_CTX* context, int& error) {
    STACK_OF(X509)* intermediates = nullptr;
    SSL_CTX_get0_chain_certs(context, static_cast<void*>(&intermediates));
    const std::unique_ptr<X509_STORE_CTX, decltype(&X509_STORE_CTX_free)> check(
        X509_STORE_CTX_new(), X509_STORE_CTX_free);
    if (!check || X509_STORE_CTX_init(check.get(), SSL_CTX_get_cert_store(context),
                                      SSL_CTX_get0_certificate(context), intermediates) != 1) {
        throw std::bad_alloc();
    }
    X509_STORE_CTX_set_flags(check.get(), X509_V_FLAG_PARTIAL_CHAIN);
    X509_STORE_CTX_set_app_data(check.get(), &error);
    X509_STORE_CTX_set_verify_cb(check.get(), note_first_objection);
    if (X509_verify_cert(check.get()) != 1 && error == X509_V_OK) {
        error = X509_V_ERR_UNSPECIFIED;
    }
    return Certificates(X509_STORE_CTX_get1_chain(check.get()));
}

}  // namespace

std::string TlsCertificate::text(std::int64_t now_s) const {
    if (now_s < from_s) {
        return name + " isn't valid yet, not before " + utc_text(from_s);
    }
    return name + (now_s < until_s ? " expires at " : " expired at ") + utc_text(until_s);
}

std::string TlsChain::time_fault(std::int64_t now_s) const {
    const auto invalid = std::ranges::find_if(own, [now_s](const TlsCertificate& certificate) {
        return now_s < certificate.from_s || now_s >= certificate.until_s;
    });
    return invalid == own.end() ? "" : invalid->text(now_s);
}

TlsChain read_tls_chain(SSL_CTX* context, const TlsFiles& files) {
    X509* const leaf = SSL_CTX_get0_certificate(context);
    const bool is_mutual = !files.ca.empty();  // otherwise only the clients know whom they trust
    int error = X509_V_OK;
    const Certificates own = build_chain(context, error);
    const Certificates cas(X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(context)));
    TlsChain chain;
    chain.own.push_back(describe_certificate(leaf, "certificate", files.certificate));
    bool has_use = X509_check_purpose(leaf, X509_PURPOSE_SSL_SERVER, 0) == 1 &&
                   (!is_mutual || X509_check_purpose(leaf, X509_PURPOSE_SSL_CLIENT, 0) == 1);
    for (int i = 1; i < sk_X509_num(own.get()); ++i) {
        X509* const issuer = sk_X509_value(own.get(), i);
        chain.own.push_back(describe_certificate(
            issuer, "CA", has_certificate(cas.get(), issuer) ? files.ca : files.certificate));
        has_use = has_use && X509_check_purpose(issuer, X509_PURPOSE_SSL_SERVER, 1) != 0 &&
                  (!is_mutual || X509_check_purpose(issuer, X509_PURPOSE_SSL_CLIENT, 1) != 0);
    }
    for (int i = 0; i < sk_X509_num(cas.get()); ++i) {
        X509* const ca = sk_X509_value(cas.get(), i);
        if (!has_certificate(own.get(), ca) && X509_cmp_current_time(X509_get0_notAfter(ca)) > 0) {
            chain.other_cas.push_back(describe_certificate(ca, "CA", files.ca));
        }
    }
    X509_STORE* client_store = nullptr;
    // NOLINTNEXTLINE(bugprone-casting-through-void): OpenSSL's macro casts to char*
    SSL_CTX_get0_verify_cert_store(context, static_cast<void*>(&client_store));
    const Certificates client_cas(client_store ? X509_STORE_get1_all_certs(client_store) : nullptr);
    for (int i = 0; i < sk_X509_num(client_cas.get()); ++i) {
        X509* const ca = sk_X509_value(client_cas.get(), i);
        if (X509_cmp_current_time(X509_get0_notAfter(ca)) > 0) {
            chain.other_cas.push_back(describe_certificate(ca, "CA", files.client_ca));
        }
    }
    if (!has_use) {
        chain.objection = chain.own.front().name +
                          " or its CA has a key usage that doesn't allow " +
                          (is_mutual ? "both clients and servers" : "servers");
    } else if (is_mutual && error != X509_V_OK) {
        chain.objection = chain.own.front().name + " isn't signed by a CA in " + files.ca + " (" +
                          X509_verify_cert_error_string(error) + ")";
    }
    return chain;
}

}  // namespace cairn::raft
