// Sends on many sockets with one system call, through io_uring. That saves about a fifth of the CPU
// time of a broadcast.
//
// Docker and many other sandboxes forbid io_uring. The ring then takes no sends, and its caller
// makes one system call for each. For one thread. It never waits for a socket.
#pragma once

#include <cstddef>
#include <memory>
#include <span>

#include <boost/asio/buffer.hpp>

namespace cairn::server {

class SendRing {
 public:
    static constexpr std::size_t sends_max = 64;   // between two calls of submit()
    static constexpr std::size_t buffers_max = 8;  // of one send

    // Whether the process survives the ring's system calls. Under a seccomp filter, the first call
    // lets a child process try them, so it should come while the process is small. Any thread.
    static bool is_safe();

    SendRing();
    ~SendRing();
    SendRing(const SendRing&) = delete;
    SendRing& operator=(const SendRing&) = delete;

    // Returns false if it doesn't take the send. Otherwise the socket, the bytes and `sent_bytes`
    // must stay valid until submit() has returned. The first call asks the kernel for the ring.
    bool add(int socket, std::span<const boost::asio::const_buffer> buffers,
             std::size_t& sent_bytes);
    // Makes the sends, and sets their `sent_bytes`. After any failure that is 0 and nothing was
    // sent, so the caller can repeat the send itself to learn why.
    void submit();

 private:
    struct Ring;

    void open();
    void give_up(int error);

    std::unique_ptr<Ring> ring_;
    bool is_unavailable_ = false;
};

}  // namespace cairn::server
