#include "raft/peers/listening.h"

#include <algorithm>
#include <chrono>
#include <iterator>

#include <boost/asio/error.hpp>

namespace cairn::raft {

namespace net = boost::asio;
using boost::system::error_code;
using net::ip::tcp;

IpEndpoints listening_endpoints(const std::string& host, std::uint16_t port, error_code& error) {
    // Time for the resolver to give up two silent servers.
    constexpr std::chrono::seconds lookup_timeout{15};
    const NameLookup::LookupResult found = NameLookup(host, port).refresh_within(lookup_timeout);
    error = found.error;
    IpEndpoints endpoints;
    // Nodes at "localhost" run without protection.
    const bool wants_loopback = host == "localhost";
    for (const bool is_loopback : {wants_loopback, !wants_loopback}) {
        std::ranges::copy_if(
            found.endpoints, std::back_inserter(endpoints),
            [&](const tcp::endpoint& each) { return each.address().is_loopback() == is_loopback; });
    }
    if (host == "::") {
        endpoints.emplace_back(tcp::v4(), port);
    }
    return endpoints;
}

bool is_not_here(const error_code& error) {
    return may_appear(error) || error == boost::system::errc::address_family_not_supported ||
           error == boost::system::errc::invalid_argument;  // an address that needs its interface
}

bool may_appear(const error_code& error) {
    return error.category() == net::error::get_netdb_category() ||
           error.category() == net::error::get_addrinfo_category() ||
           error == net::error::timed_out || error == boost::system::errc::address_not_available;
}

}  // namespace cairn::raft
