// The way of a TlsSession's records to its socket. OpenSSL writes to the socket at once, except
// while this collects: those records wait here, so that the owner can send on many sockets at once.
//
// Later records never overtake the waiting ones: until those are sent, OpenSSL finds the socket
// full. Used on the session's thread.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include <openssl/types.h>

namespace cairn::raft {

class TlsOutput {
 public:
    explicit TlsOutput(int socket) : socket_(socket) {}
    TlsOutput(const TlsOutput&) = delete;
    TlsOutput& operator=(const TlsOutput&) = delete;

    // The caller owns the result, and frees it before this object. Null if memory is short.
    BIO* new_bio();

    void set_collecting(bool is_collecting) { is_collecting_ = is_collecting; }
    std::string_view waiting() const { return waiting_; }
    // The socket has taken this many of the waiting bytes.
    void consume(std::size_t bytes);
    // Sends the waiting bytes. Returns 0, or an errno: EAGAIN if the socket hasn't taken all.
    int flush();

 private:
    static int write_for(BIO* bio, const char* data, std::size_t size, std::size_t* written);
    // Returns 0 or an errno.
    int write(std::string_view bytes, std::size_t& written) noexcept;
    int send(std::string_view bytes, std::size_t& sent) const;

    std::string waiting_;  // without memory of its own when empty
    const int socket_;
    bool is_collecting_ = false;
};

}  // namespace cairn::raft
