// Finds the IP address of this machine at which a node is to listen.
//
// For the main thread, before the node writes anything; blocks. A service often starts before its
// address or DNS is there, so this waits for them and logs why.
#pragma once

#include <chrono>
#include <optional>
#include <string>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include "server/base/address.h"
#include "server/program/node_data.h"

namespace cairn::server {

// Listens on the address while it exists, so that two of them can't have the same port.
class OwnAddress {
 public:
    // Exit status 2 is only for what can't pass, because systemd doesn't restart after it. `option`
    // is "http", "etcd" or "raft".
    std::optional<StartRefusal> find(const std::string& option, const Address& given,
                                     std::chrono::milliseconds patience = std::chrono::minutes(1));

    // After find() has succeeded. With it, the name needs no second lookup.
    const std::string& ip() const { return ip_; }

 private:
    boost::asio::io_context context_;
    boost::asio::ip::tcp::acceptor acceptor_{context_};
    std::string ip_;
};

}  // namespace cairn::server
