// TLS 1.2 and 1.3 on a TCP socket, with OpenSSL.
//
// A TlsSession does no waiting: like a non-blocking socket it does what is possible now. Its owner
// waits for the socket, as Asio does it, and calls again. Used on the thread that owns the socket,
// in a program that ignores SIGPIPE.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include <boost/system/error_code.hpp>
#include <openssl/types.h>
#include <sys/uio.h>

#include "raft/peers/tls_chain.h"
#include "raft/peers/tls_output.h"

namespace cairn::raft {

// PEM files.
struct TlsFiles {
    std::string certificate;  // with the intermediate ones after it
    std::string key;          // without a passphrase
    std::string ca;           // empty: the other side needs no certificate
    // For a server without `ca`: clients may have a certificate, which must be from this CA.
    std::string client_ca = {};
    bool requires_client_certificate = false;  // only with `client_ca`
};

// Certificate, key and trusted certificates, ready for use. Immutable, for any thread.
class TlsContext {
 public:
    // Null, and why in one line, if a file can't be used.
    static std::shared_ptr<TlsContext> load(const TlsFiles& files, std::string& error);

    TlsContext(const TlsContext&) = delete;
    TlsContext& operator=(const TlsContext&) = delete;
    ~TlsContext();

    // Whether the certificate is for this host name or IP address.
    bool covers(const std::string& host) const;
    // The names and addresses in it, for people; possibly cut off.
    std::string hosts() const;
    const TlsChain& chain() const { return chain_; }
    // Unix time at which the first certificate of chain() expires.
    std::int64_t expires_s() const;

    SSL_CTX* handle() { return context_; }

 private:
    TlsContext();
    std::string use(const TlsFiles& files);
    // False if the file can't be used.
    bool accept_clients_of(const std::string& ca_file, bool is_required);

    SSL_CTX* context_;
    TlsChain chain_;
};

// The current TlsContext, which can be replaced while the program runs. For any thread.
class TlsIdentity {
 public:
    explicit TlsIdentity(TlsFiles files) : files_(std::move(files)) {}

    // Reads the files (again); connections that exist aren't affected. Returns an empty string, or
    // what is wrong, and then keeps what it had. Blocks on the files.
    std::string load();
    // Like load(), after one that succeeded, but also keeps what it had if others would reject the
    // new certificate. They know this node as `host`.
    std::string renew(const std::string& host);
    // Changes when one of the files is written, replaced or removed. Blocks on the files.
    std::string files_stamp() const;
    // files_stamp() just before load() read the files. For one thread at a time.
    const std::string& loaded_stamp() const { return loaded_stamp_; }
    // Null before the first load() that succeeded.
    std::shared_ptr<TlsContext> get() const {
        const std::lock_guard lock(mutex_);
        return context_;
    }

 private:
    void set(std::shared_ptr<TlsContext> context);

    const TlsFiles files_;
    std::string loaded_stamp_;
    mutable std::mutex mutex_;
    std::shared_ptr<TlsContext> context_;
};

class TlsSession {
 public:
    enum class Side : std::uint8_t { client, server };
    enum class Status : std::uint8_t { done, wants_read, wants_write, failed };

    static constexpr std::size_t record_bytes_max = 16 * 1024;  // RFC 8446 §5.1

    // `socket` is non-blocking, connected and stays open as long as this. With a CA in `context`,
    // both sides check the chain of the other's certificate. A client also checks that it is for
    // `host`, a name or an IP address, unless that is empty.
    TlsSession(std::shared_ptr<TlsContext> context, int socket, Side side,
               const std::string& host = {});
    ~TlsSession();
    TlsSession(const TlsSession&) = delete;
    TlsSession& operator=(const TlsSession&) = delete;

    // For a server, before the handshake: it chooses the first of these that the client offers, if
    // any. They are in the wire format of ALPN (RFC 7301), and have static storage.
    void set_protocols(std::string_view protocols) { protocols_ = protocols; }
    // Goes on with the handshake. After `failed`, failure() says why. With TLS 1.3 a client is done
    // before the server has checked its certificate; a rejection is an error of read().
    Status handshake();
    const std::string& failure() const { return failure_; }
    // Whether the handshake failed because the other side speaks HTTP without TLS.
    bool met_http() const { return met_http_; }
    // Whether the other side has sent anything. One without TLS mostly just disconnects.
    bool has_received() const;
    // A server has once it has got a whole ClientHello.
    bool has_sent() const;

    // Like read(2) and writev(2). The error is would_block when the socket isn't ready: wait until
    // it can be read (or after wants_write(), written), then call again, write() with at least the
    // same bytes. Reading returns eof at the end of the connection.
    std::size_t read(std::span<char> into, boost::system::error_code& error);
    std::size_t write(std::span<const iovec> from, boost::system::error_code& error);
    // Begins a write() of at most record_bytes_max, and returns the bytes for the socket instead of
    // sending them. The caller may send some, and then calls count_sent() before anything else.
    // Empty after a failure, which write() reports.
    std::string_view encrypt(std::span<const iovec> from);
    // Returns how much of `from` is written. With 0, it is as if write() had returned would_block.
    std::size_t count_sent(std::size_t encrypted_bytes);
    // What the last call that would block waits for.
    bool wants_write() const { return wants_write_; }
    // Whether read() may have something without the socket, which then doesn't become readable.
    bool has_pending() const;
    // Whether read() has got the header of a record, but not all of the rest.
    bool awaits_record_body() const;
    // Sets the error that read() would return, and takes nothing.
    void peek(boost::system::error_code& error);
    // Tells the other side that nothing follows, if the socket takes it at once.
    void shut_down();

    // Like TlsContext's, for the other side's certificate.
    bool peer_covers(const std::string& host) const;
    std::string peer_hosts() const;
    // Of the other side's verified certificate, in UTF-8. Empty unless it has exactly one.
    std::string peer_common_name() const;
    // Such as "serial 1F03, issuer CN=ca", as `openssl x509` prints them, in printable ASCII. Empty
    // if the other side has no certificate.
    std::string peer_origin() const;

 private:
    friend class TlsContext;

    // Callbacks of OpenSSL. The application data of its session is the TlsSession.
    static int note_fault(int is_valid, X509_STORE_CTX* chain);
    static int choose_protocol(SSL* session, const unsigned char** chosen,
                               unsigned char* chosen_bytes, const unsigned char* offered,
                               unsigned offered_bytes, void* unused);

    void set_error(int result, boost::system::error_code& error);
    std::size_t write_records(std::span<const iovec> from, boost::system::error_code& error);

    std::shared_ptr<TlsContext> context_;
    SSL* session_;
    TlsOutput output_;
    std::size_t collected_bytes_ = 0;  // that encrypt() has taken, and no call has reported yet
    std::string_view protocols_;
    std::string failure_;
    bool wants_write_ = false;
    bool met_http_ = false;
};

}  // namespace cairn::raft
