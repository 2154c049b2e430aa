#include "server/gateway/connection.h"

#include <utility>

namespace cairn::server {

std::uint64_t address_key(const net::ip::address& address) {
    // Not the start of any IPv6 address in use.
    constexpr std::uint64_t ipv4_prefix = std::uint64_t{0xffff'ffff} << 32U;
    if (address.is_v4()) {
        return ipv4_prefix | address.to_v4().to_uint();
    }
    const net::ip::address_v6 ipv6 = address.to_v6();
    if (ipv6.is_v4_mapped()) {
        return address_key(net::ip::make_address_v4(net::ip::v4_mapped, ipv6));
    }
    const net::ip::address_v6::bytes_type bytes = ipv6.to_bytes();
    std::uint64_t network = 0;
    for (std::size_t i = 0; i < sizeof network; ++i) {
        network = network << 8U | bytes[i];
    }
    return network;
}

Problem too_many_connections(std::string_view detail) {
    Problem problem = passing(Cause::overloaded, detail, Reason::too_many_connections);
    problem.outcome = Outcome::not_applied;
    return problem;
}

Connection::Connection(std::shared_ptr<GatewayState> gateway, ClientSocket socket)
    : gateway_(std::move(gateway)),
      socket_(std::move(socket)),
      place_(gateway_->connections.size()) {
    gateway_->connections.push_back(this);
    gateway_->statistics->connections.set(gateway_->connections.size());
}

Connection::~Connection() {
    gateway_->reserve.leave(*this);
    std::vector<Connection*>& all = gateway_->connections;
    all[place_] = all.back();
    all[place_]->place_ = place_;
    all.pop_back();
    gateway_->statistics->connections.set(all.size());
    if (all.empty() && gateway_->on_empty) {
        gateway_->on_empty();
    }
}

}  // namespace cairn::server
