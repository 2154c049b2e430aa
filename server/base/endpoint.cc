#include "server/base/endpoint.h"

#include <boost/algorithm/string/predicate.hpp>

namespace cairn::server {

std::string Endpoint::text() const {
    return tls ? url() : address.text();
}

std::string Endpoint::url() const {
    return (tls ? "https://" : "http://") + address.text();
}

Expected<Endpoint> parse_endpoint(std::string_view text) {
    const bool tls = boost::istarts_with(text, "https://");
    std::string host_and_port(text);
    if (tls || boost::istarts_with(text, "http://")) {
        host_and_port = text.substr(text.find("//") + 2);
        if (host_and_port.ends_with('/')) {
            host_and_port.pop_back();
        }
        if (host_and_port.find(':', host_and_port.rfind(']') + 1) == std::string::npos) {
            host_and_port += tls ? ":443" : ":80";
        }
    }
    const Expected<Address> address = parse_address(host_and_port, PortZero::refused);
    if (!address) {
        return address.error();
    }
    return Endpoint{*address, tls};
}

}  // namespace cairn::server
