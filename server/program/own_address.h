// Finds the IP address of this machine at which a node is to listen.
//
// For the main thread, before the node writes anything; blocks. A service often starts before its
// address or DNS is there, so this waits for them and logs why.
#pragma once

#include <string>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include "server/base/address.h"
#include "server/base/expected.h"

namespace cairn::server {

// Listens on the address while it exists, so that two of them can't have the same port.
class OwnAddress {
 public:
    // An error is `invalid` only if it is permanent, because systemd doesn't restart a node after
    // exit status 2. `option` is "http", "etcd" or "raft".
    Expected<> find(const std::string& option, const Address& given);

    // Replaces port 0 with a free port. While this object exists, the system gives that port to no
    // other program, but the node can listen on it.
    Expected<> reserve_port(const std::string& option, Address& given);

    // After find() has succeeded. With it, the name needs no second lookup.
    const std::string& ip() const { return ip_; }

 private:
    boost::asio::io_context context_;
    boost::asio::ip::tcp::acceptor acceptor_{context_};
    std::string ip_;
};

}  // namespace cairn::server
