// The names in the other side's certificate, which identify a client.
#include <algorithm>
#include <memory>
#include <new>
#include <string>

#include <openssl/ssl.h>
#include <openssl/x509.h>

#include "raft/peers/tls.h"

namespace cairn::raft {

std::string TlsSession::peer_common_name() const {
    const X509* const certificate = SSL_get0_peer_certificate(session_);
    if (certificate == nullptr || SSL_get_verify_result(session_) != X509_V_OK ||
        (SSL_get_verify_mode(session_) & SSL_VERIFY_PEER) == 0) {
        return {};
    }
    const X509_NAME* const subject = X509_get_subject_name(certificate);
    const int index = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    if (index < 0 || X509_NAME_get_index_by_NID(subject, NID_commonName, index) >= 0) {
        return {};
    }
    unsigned char* text = nullptr;
    const int bytes =
        ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, index)));
    const auto free_text = [](unsigned char* owned) { OPENSSL_free(owned); };
    const std::unique_ptr<unsigned char, decltype(free_text)> owner(text, free_text);
    return {text, text + std::max(bytes, 0)};
}

std::string TlsSession::peer_origin() const {
    const X509* const certificate = SSL_get0_peer_certificate(session_);
    if (certificate == nullptr) {
        return {};
    }
    const std::unique_ptr<BIO, decltype(&BIO_free)> text(BIO_new(BIO_s_mem()), BIO_free);
    if (!text) {
        throw std::bad_alloc();
    }
    BIO_puts(text.get(), "serial ");
    i2a_ASN1_INTEGER(text.get(), X509_get0_serialNumber(certificate));
    BIO_puts(text.get(), ", issuer ");
    X509_NAME_print_ex(text.get(), X509_get_issuer_name(certificate), 0, XN_FLAG_RFC2253);
    std::string origin(512, '\0');
    const int bytes = BIO_read(text.get(), origin.data(), static_cast<int>(origin.size()));
    origin.resize(static_cast<std::size_t>(std::max(bytes, 0)));
    // OpenSSL breaks the line in an overlong serial number.
    std::erase_if(origin, [](char each) { return each < ' ' || each > '~'; });
    return origin;
}

}  // namespace cairn::raft
