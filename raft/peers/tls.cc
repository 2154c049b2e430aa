#include "raft/peers/tls.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <ctime>
#include <new>
#include <string_view>

#include <boost/asio/error.hpp>
#include <boost/asio/ip/address.hpp>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

#include "raft/base/private_file.h"

namespace cairn::raft {

namespace net = boost::asio;
using boost::system::error_code;

namespace {

constexpr std::size_t hosts_text_bytes_max = 200;
constexpr unsigned host_flags =
    X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT;

// SSL_get_error() needs this before each call. Clearing an empty queue costs more than looking.
void forget_errors() {
    if (ERR_peek_error() != 0) {
        ERR_clear_error();
    }
    errno = 0;
}

// Errors of OpenSSL, in the words of those who have to do something about them.
class TlsCategory final : public boost::system::error_category {
 public:
    const char* name() const noexcept override { return "tls"; }
    std::string message(int code) const override {
        switch (ERR_GET_REASON(static_cast<unsigned long>(code))) {
            case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
                return "the peer rejected this node's certificate: it doesn't trust the CA";
            case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
                return "the peer rejected this node's certificate: it has expired";
            case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE:
                return "the peer rejected this node's certificate: its extended key usage must "
                       "allow both clients and servers";
            case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
            case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
                return "the peer rejected this node's certificate; see its log";
            case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
                return "the peer requires a certificate";
            case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
                return "the peer has no certificate";
            case SSL_R_WRONG_VERSION_NUMBER:
            case SSL_R_HTTP_REQUEST:
                return "the peer doesn't use TLS";
            default: {
                const char* reason = ERR_reason_error_string(static_cast<unsigned long>(code));
                return reason == nullptr ? "TLS error " + std::to_string(code) : reason;
            }
        }
    }
};

const TlsCategory tls_category;

// The oldest error in OpenSSL's queue, which is the cause of the others.
error_code first_error() {
    const unsigned long code = ERR_peek_error();
    return ERR_SYSTEM_ERROR(code)
               ? error_code(ERR_GET_REASON(code), boost::system::system_category())
               : error_code(static_cast<int>(code), tls_category);
}

// As certificates have it; empty for a host name.
std::string ip_bytes(const std::string& host) {
    error_code error;
    const net::ip::address address = net::ip::make_address(host, error);
    const auto text = [](const auto& bytes) { return std::string(bytes.begin(), bytes.end()); };
    if (error) {
        return {};
    }
    return address.is_v4() ? text(address.to_v4().to_bytes()) : text(address.to_v6().to_bytes());
}

// "node-1.example." is the same host without the dot, but certificates have none.
std::string without_last_dot(std::string host) {
    if (host.ends_with('.')) {
        host.pop_back();
    }
    return host;
}

bool is_for(X509* certificate, const std::string& host) {
    const std::string ip = ip_bytes(host);
    const std::string name = without_last_dot(host);
    if (certificate == nullptr || name.empty()) {
        return false;
    }
    return ip.empty()
               ? X509_check_host(certificate, name.data(), name.size(), host_flags, nullptr) == 1
               : X509_check_ip(certificate, reinterpret_cast<const unsigned char*>(ip.data()),
                               ip.size(), 0) == 1;
}

std::string hosts_in(X509* certificate) {
    if (certificate == nullptr) {
        return "no host";
    }
    const int index = X509_get_ext_by_NID(certificate, NID_subject_alt_name, -1);
    const std::unique_ptr<BIO, decltype(&BIO_free)> out(BIO_new(BIO_s_mem()), BIO_free);
    if (index < 0 || !out ||
        X509V3_EXT_print(out.get(), X509_get_ext(certificate, index), 0, 0) != 1) {
        return "no host";
    }
    char* bytes = nullptr;
    const auto size = static_cast<std::size_t>(BIO_get_mem_data(out.get(), &bytes));
    std::string text(bytes, std::min(size, hosts_text_bytes_max));
    std::ranges::replace_if(text, [](char c) { return c < ' ' || c > '~'; }, '?');
    return size > hosts_text_bytes_max ? text + "..." : text;
}

std::string fault_of_certificate(X509_STORE_CTX* chain) {
    const std::string whose =
        X509_STORE_CTX_get_error_depth(chain) > 0 ? "the peer's CA" : "the peer's certificate";
    const int error = X509_STORE_CTX_get_error(chain);
    switch (error) {
        case X509_V_ERR_HOSTNAME_MISMATCH:
        case X509_V_ERR_IP_ADDRESS_MISMATCH:
            return "the peer's certificate is for another host: " +
                   hosts_in(X509_STORE_CTX_get0_cert(chain));
        case X509_V_ERR_CERT_HAS_EXPIRED:
            return whose + " has expired";
        case X509_V_ERR_CERT_NOT_YET_VALID:
            return whose + " isn't valid yet; check the clocks";
        case X509_V_ERR_INVALID_PURPOSE:
            return whose +
                   " can't be used for this: its extended key usage must allow both clients and "
                   "servers";
        case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
        case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
        case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
        case X509_V_ERR_CERT_SIGNATURE_FAILURE:
        case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
        case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
            return "the peer's certificate is from a CA that this node doesn't trust";
        default:
            return whose + " was rejected: " + X509_verify_cert_error_string(error);
    }
}

// A resumed session would outlive a certificate, or the trust in its CA.
void check_each_connection(SSL_CTX* context) {
    SSL_CTX_set_num_tickets(context, 0);
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
}

// Without it OpenSSL asks for the passphrase on the terminal, and waits.
int refuse_passphrase(char* /*into*/, int /*size*/, int /*writes*/, void* is_asked) {
    *static_cast<bool*>(is_asked) = true;
    return -1;
}

}  // namespace

TlsContext::TlsContext() : context_(SSL_CTX_new(TLS_method())) {
    if (context_ == nullptr) {
        throw std::bad_alloc();
    }
    SSL_CTX_set_min_proto_version(context_, TLS1_2_VERSION);
    SSL_CTX_set_cipher_list(context_, "ECDHE+AESGCM:ECDHE+CHACHA20");  // of TLS 1.2
    // A body or frame that is cut off is noticed by its length.
    SSL_CTX_set_options(context_, SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION |
                                      SSL_OP_IGNORE_UNEXPECTED_EOF |
                                      SSL_OP_CIPHER_SERVER_PREFERENCE);
    SSL_CTX_set_mode(context_, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                                   SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_read_ahead(context_, 1);
    SSL_CTX_set_session_cache_mode(context_, SSL_SESS_CACHE_OFF);  // clients keep tickets
    SSL_CTX_set_alpn_select_cb(context_, TlsSession::choose_protocol, nullptr);
}

TlsContext::~TlsContext() {
    SSL_CTX_free(context_);
}

std::shared_ptr<TlsContext> TlsContext::load(const TlsFiles& files, std::string& error) {
    std::shared_ptr<TlsContext> loaded(new TlsContext);
    error = loaded->use(files);
    if (!error.empty()) {
        return nullptr;
    }
    loaded->chain_ = read_tls_chain(loaded->context_, files);
    return loaded;
}

std::string TlsContext::use(const TlsFiles& files) {
    std::string fault = private_file_fault(files.key);
    if (!fault.empty()) {
        return fault;
    }
    const auto fault_of = [](const std::string& file, const char* expected) {
        const error_code error = first_error();
        return error.category() == tls_category
                   ? file + ": no " + expected + " in PEM format (" + error.message() + ")"
                   : file + ": " + error.message();
    };
    ERR_clear_error();
    if (SSL_CTX_use_certificate_chain_file(context_, files.certificate.c_str()) != 1) {
        return fault_of(files.certificate, "valid certificate");
    }
    bool has_passphrase = false;
    SSL_CTX_set_default_passwd_cb(context_, refuse_passphrase);
    SSL_CTX_set_default_passwd_cb_userdata(context_, &has_passphrase);
    const int used = SSL_CTX_use_PrivateKey_file(context_, files.key.c_str(), SSL_FILETYPE_PEM);
    SSL_CTX_set_default_passwd_cb_userdata(context_, nullptr);
    if (has_passphrase) {
        return files.key + ": the key has a passphrase; remove it with openssl pkey -in " +
               files.key + " -out NEW_FILE";
    }
    // A key of another type than the certificate's is only noticed by the second check.
    const bool differs = ERR_GET_REASON(ERR_peek_error()) == X509_R_KEY_VALUES_MISMATCH;
    if (used != 1 && !differs) {
        return fault_of(files.key, "valid private key");
    }
    if (used != 1 || SSL_CTX_check_private_key(context_) != 1) {
        return files.key + ": this isn't the key of the certificate in " + files.certificate;
    }
    ERR_clear_error();
    if (!files.client_ca.empty() &&
        !accept_clients_of(files.client_ca, files.requires_client_certificate)) {
        return fault_of(files.client_ca, "valid certificate");
    }
    if (files.ca.empty()) {
        return {};
    }
    if (SSL_CTX_load_verify_file(context_, files.ca.c_str()) != 1) {
        return fault_of(files.ca, "valid certificate");
    }
    // Everything in the file is trusted, also an intermediate CA without the root above it.
    X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context_), X509_V_FLAG_PARTIAL_CHAIN);
    SSL_CTX_set_verify(context_, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT,
                       TlsSession::note_fault);
    check_each_connection(context_);
    return {};
}

// With a store of its own, so that this CA has no part in the chain of the server's certificate.
bool TlsContext::accept_clients_of(const std::string& ca_file, bool is_required) {
    const std::unique_ptr<X509_STORE, decltype(&X509_STORE_free)> store(X509_STORE_new(),
                                                                        X509_STORE_free);
    if (!store || X509_STORE_load_file(store.get(), ca_file.c_str()) != 1 ||
        SSL_CTX_set1_verify_cert_store(context_, store.get()) != 1) {
        return false;
    }
    // With the names, browsers offer only certificates of these CAs.
    STACK_OF(X509_NAME)* const names = SSL_load_client_CA_file(ca_file.c_str());
    SSL_CTX_set_client_CA_list(context_, names);
    X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context_), X509_V_FLAG_PARTIAL_CHAIN);
    SSL_CTX_set_verify(context_,
                       SSL_VERIFY_PEER | (is_required ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0),
                       TlsSession::note_fault);
    check_each_connection(context_);
    return names != nullptr;
}

bool TlsContext::covers(const std::string& host) const {
    return is_for(SSL_CTX_get0_certificate(context_), host);
}

std::string TlsContext::hosts() const {
    return hosts_in(SSL_CTX_get0_certificate(context_));
}

std::int64_t TlsContext::expires_s() const {
    std::int64_t first_s = INT64_MAX;
    for (const auto* certificates : {&chain_.own, &chain_.other_cas}) {
        for (const TlsCertificate& certificate : *certificates) {
            first_s = std::min(first_s, certificate.until_s);
        }
    }
    return first_s;
}

// stat() follows symbolic links, which is how Kubernetes and certbot replace files. A pipe can't be
// read again.
std::string TlsIdentity::files_stamp() const {
    std::string stamp;
    for (const std::string* path :
         {&files_.certificate, &files_.key, &files_.ca, &files_.client_ca}) {
        struct stat status{};
        if (::stat(path->c_str(), &status) == 0 && S_ISREG(status.st_mode)) {
            stamp += std::to_string(status.st_ino) + " " + std::to_string(status.st_size) + " " +
                     std::to_string(status.st_ctim.tv_sec) + "." +
                     std::to_string(status.st_ctim.tv_nsec);
        }
        stamp += ";";
    }
    return stamp;
}

std::string TlsIdentity::load() {
    loaded_stamp_ = files_stamp();
    std::string error;
    std::shared_ptr<TlsContext> loaded = TlsContext::load(files_, error);
    if (loaded) {
        set(std::move(loaded));
    }
    return error;
}

// Apart from its time, the new certificate needs to be only as good as the present one, which may
// work in a way that this node can't see: other members can have other CAs, clients other names.
std::string TlsIdentity::renew(const std::string& host) {
    std::string error;
    std::shared_ptr<TlsContext> loaded = TlsContext::load(files_, error);
    if (!loaded) {
        return error;
    }
    const std::shared_ptr<TlsContext> present = get();
    if (error = loaded->chain().time_fault(std::time(nullptr)); !error.empty()) {
        return error;
    }
    if (!loaded->chain().objection.empty() && present->chain().objection.empty()) {
        return loaded->chain().objection;
    }
    if (!loaded->covers(host) && present->covers(host)) {
        return "the certificate in " + files_.certificate + " is for " + loaded->hosts() +
               ", not for " + host + "; if that is intended, restart the node";
    }
    set(std::move(loaded));
    return {};
}

void TlsIdentity::set(std::shared_ptr<TlsContext> context) {
    const std::lock_guard lock(mutex_);
    context_ = std::move(context);
}

TlsSession::TlsSession(std::shared_ptr<TlsContext> context, int socket, Side side,
                       const std::string& host)
    : context_(std::move(context)), session_(SSL_new(context_->handle())), output_(socket) {
    BIO* const output = session_ != nullptr ? output_.new_bio() : nullptr;
    if (output != nullptr) {
        SSL_set0_wbio(session_, output);
    }
    bool is_ready = output != nullptr && SSL_set_rfd(session_, socket) == 1 &&
                    SSL_set_app_data(session_, this) == 1;
    if (is_ready && side == Side::server) {
        SSL_set_accept_state(session_);
    } else if (is_ready) {
        SSL_set_connect_state(session_);
        const std::string ip = ip_bytes(host);
        const std::string name = without_last_dot(host);
        SSL_set_hostflags(session_, host_flags);
        if (!ip.empty()) {
            is_ready = X509_VERIFY_PARAM_set1_ip(SSL_get0_param(session_),
                                                 reinterpret_cast<const unsigned char*>(ip.data()),
                                                 ip.size()) == 1;
        } else if (!name.empty()) {
            is_ready = SSL_set1_host(session_, name.c_str()) == 1 &&
                       SSL_set_tlsext_host_name(session_, name.c_str()) == 1;
        }
    }
    if (!is_ready) {
        SSL_free(session_);
        throw std::bad_alloc();
    }
}

TlsSession::~TlsSession() {
    SSL_free(session_);
}

int TlsSession::note_fault(int is_valid, X509_STORE_CTX* chain) {
    if (is_valid == 0) {
        const auto* session = static_cast<const SSL*>(
            X509_STORE_CTX_get_ex_data(chain, SSL_get_ex_data_X509_STORE_CTX_idx()));
        static_cast<TlsSession*>(SSL_get_app_data(session))->failure_ = fault_of_certificate(chain);
    }
    return is_valid;
}

int TlsSession::choose_protocol(SSL* session, const unsigned char** chosen,
                                unsigned char* chosen_bytes, const unsigned char* offered,
                                unsigned offered_bytes, void* /*unused*/) {
    const std::string_view own = static_cast<TlsSession*>(SSL_get_app_data(session))->protocols_;
    unsigned char* common = nullptr;
    if (own.empty() || offered_bytes == 0 ||
        SSL_select_next_proto(
            &common, chosen_bytes, reinterpret_cast<const unsigned char*>(own.data()),
            static_cast<unsigned>(own.size()), offered, offered_bytes) != OPENSSL_NPN_NEGOTIATED) {
        return SSL_TLSEXT_ERR_NOACK;
    }
    *chosen = common;
    return SSL_TLSEXT_ERR_OK;
}

void TlsSession::set_error(int result, error_code& error) {
    const int system_error = errno;
    const int kind = SSL_get_error(session_, result);
    wants_write_ = kind == SSL_ERROR_WANT_WRITE;
    if (wants_write_ || kind == SSL_ERROR_WANT_READ) {
        error = net::error::would_block;
    } else if (kind == SSL_ERROR_SSL) {
        error = first_error();
    } else if (kind == SSL_ERROR_SYSCALL && system_error != 0) {
        error = {system_error, boost::system::system_category()};
    } else {
        error = net::error::eof;
    }
}

TlsSession::Status TlsSession::handshake() {
    forget_errors();
    const int result = SSL_do_handshake(session_);
    if (result == 1) {
        return Status::done;
    }
    error_code error;
    set_error(result, error);
    if (error == net::error::would_block) {
        return wants_write_ ? Status::wants_write : Status::wants_read;
    }
    met_http_ = ERR_GET_REASON(ERR_peek_error()) == SSL_R_HTTP_REQUEST;
    if (failure_.empty()) {
        failure_ = error == net::error::eof ? "the peer disconnected" : error.message();
    }
    return Status::failed;
}

bool TlsSession::has_received() const {
    return BIO_number_read(SSL_get_rbio(session_)) > 0;
}

bool TlsSession::has_sent() const {
    return BIO_number_written(SSL_get_wbio(session_)) > 0;
}

std::size_t TlsSession::read(std::span<char> into, error_code& error) {
    error.clear();
    std::size_t total = 0;
    std::size_t bytes = 0;  // of one record at most
    do {
        forget_errors();
        const int result = SSL_read_ex(session_, into.data() + total, into.size() - total, &bytes);
        if (result != 1) {
            set_error(result, error);
            break;
        }
        total += bytes;
        // After a full record there is probably more.
    } while (total < into.size() && (bytes == record_bytes_max || has_pending()));
    if (total > 0) {
        error.clear();  // comes again with the next call
    }
    return total;
}

void TlsSession::peek(error_code& error) {
    forget_errors();
    error.clear();
    char byte = 0;
    std::size_t bytes = 0;
    const int result = SSL_peek_ex(session_, &byte, 1, &bytes);
    if (result != 1) {
        set_error(result, error);
    }
}

std::string_view TlsSession::encrypt(std::span<const iovec> from) {
    if (collected_bytes_ == 0 && output_.waiting().empty()) {
        error_code repeated;  // by the next write()
        output_.set_collecting(true);
        collected_bytes_ = write_records(from, repeated);
        output_.set_collecting(false);
    }
    return output_.waiting();
}

std::size_t TlsSession::count_sent(std::size_t encrypted_bytes) {
    output_.consume(encrypted_bytes);
    return output_.waiting().empty() ? std::exchange(collected_bytes_, 0) : 0;
}

std::size_t TlsSession::write(std::span<const iovec> from, error_code& error) {
    error.clear();
    const int failure = output_.flush();
    if (failure == EAGAIN) {
        wants_write_ = true;
        error = net::error::would_block;
        return 0;
    }
    if (failure != 0) {
        collected_bytes_ = 0;  // the caller won't offer those bytes again
        error = {failure, boost::system::system_category()};
        return 0;
    }
    return collected_bytes_ > 0 ? std::exchange(collected_bytes_, 0) : write_records(from, error);
}

std::size_t TlsSession::write_records(std::span<const iovec> from, error_code& error) {
    std::size_t written = 0;
    std::size_t skipped = 0;  // of the first buffer
    std::array<char, record_bytes_max> joined;
    while (!from.empty()) {
        const char* record = static_cast<const char*>(from.front().iov_base) + skipped;
        std::size_t size = from.front().iov_len - skipped;
        if (size < record_bytes_max && from.size() > 1) {  // small buffers share a record
            size = 0;
            for (const iovec& buffer : from) {
                const std::size_t begin = &buffer == from.data() ? skipped : 0;
                const std::size_t taken = std::min(buffer.iov_len - begin, joined.size() - size);
                // An empty buffer may have a null pointer, which memcpy doesn't allow.
                std::copy_n(static_cast<const char*>(buffer.iov_base) + begin, taken,
                            joined.data() + size);
                size += taken;
            }
            record = joined.data();
        }
        std::size_t bytes = 0;
        if (size > 0) {
            forget_errors();
            const int result = SSL_write_ex(session_, record, size, &bytes);
            if (result != 1) {
                set_error(result, error);
                break;
            }
        }
        written += bytes;
        for (skipped += bytes; !from.empty() && skipped >= from.front().iov_len;) {
            skipped -= from.front().iov_len;
            from = from.subspan(1);
        }
    }
    if (written > 0) {
        error.clear();  // comes again with the next call
    }
    return written;
}

bool TlsSession::has_pending() const {
    return SSL_has_pending(session_) == 1;
}

bool TlsSession::awaits_record_body() const {
    return std::string_view(SSL_rstate_string(session_)) == "RB";
}

void TlsSession::shut_down() {
    ERR_clear_error();
    SSL_shutdown(session_);
}

bool TlsSession::peer_covers(const std::string& host) const {
    return is_for(SSL_get0_peer_certificate(session_), host);
}

std::string TlsSession::peer_hosts() const {
    return hosts_in(SSL_get0_peer_certificate(session_));
}

}  // namespace cairn::raft
