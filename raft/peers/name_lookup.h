// The addresses of a host name or IP address, with a port.
//
// For any thread. The system's resolver can't be interrupted, so each lookup runs on a thread of
// its own, and callers wait for it only as long as they want. At most one runs for an object; it
// may outlive the object. A name that hangs doesn't delay other names.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include <boost/asio/ip/tcp.hpp>

namespace cairn::raft {

using IpEndpoints = std::vector<boost::asio::ip::tcp::endpoint>;

class NameLookup {
 public:
    static constexpr std::size_t addresses_max = 64;

    struct LookupResult {
        // The addresses from the latest successful lookup, best first. IPv6 and IPv4
        // alternate (RFC 8305).
        IpEndpoints endpoints;
        // The error of the latest lookup; timed_out while it runs.
        boost::system::error_code error;
    };

    NameLookup(std::string host, std::uint16_t port);

    // Starts a lookup unless one is running. Returns a descriptor, which the caller must close and
    // which becomes readable when the lookup has ended, or -1 if there is nothing to wait for.
    int refresh();
    // Blocks until a new result is there, but no longer than `patience`.
    LookupResult refresh_within(std::chrono::milliseconds patience);
    LookupResult found();

    // From now on, the other addresses come before this one.
    void demote(const boost::asio::ip::tcp::endpoint& endpoint);
    // Adds the address to the result of found(), unless the host is an IP address. An unspecified
    // address removes the fallback.
    void set_fallback(const boost::asio::ip::address& address);

 private:
    struct Run;

    void collect();

    const std::string host_;
    const std::uint16_t port_;
    bool is_address_ = false;

    std::mutex mutex_;
    std::shared_ptr<Run> run_;  // null: none is running, or its result is in found_
    LookupResult found_;
    boost::asio::ip::address fallback_;
    IpEndpoints demoted_;  // latest last
};

// Converts an IPv4-mapped address (::ffff:a.b.c.d) to IPv4. Returns other addresses unchanged.
boost::asio::ip::address unmapped(const boost::asio::ip::address& address);

}  // namespace cairn::raft
