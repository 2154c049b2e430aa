#include "server/base/address.h"

#include <charconv>
#include <optional>
#include <utility>

#include <arpa/inet.h>
#include <boost/algorithm/string/case_conv.hpp>

#include "server/base/printable.h"

namespace cairn::server {
namespace {

std::optional<std::string> canonical_ip(int family, std::string_view text) {
    unsigned char bytes[sizeof(in6_addr)];
    char out[INET6_ADDRSTRLEN];
    // inet_pton stops at a NUL.
    if (text.contains('\0') || inet_pton(family, std::string(text).c_str(), bytes) != 1 ||
        inet_ntop(family, bytes, out, sizeof out) == nullptr) {
        return std::nullopt;
    }
    return std::string(out);
}

// One label of a name. Names in container networks can have underscores.
bool is_label(std::string_view label) {
    constexpr std::string_view characters = "abcdefghijklmnopqrstuvwxyz0123456789-_";
    return !label.empty() && label.size() <= 63 && label.front() != '-' && label.back() != '-' &&
           label.find_first_not_of(characters) == std::string_view::npos;
}

// The name in lower case, or nothing. The last label is no number: 10.0.0.256 or 127.1 is a
// mistyped IPv4 address, not a name.
std::optional<std::string> canonical_name(std::string_view text) {
    std::string name = boost::to_lower_copy(std::string(text));
    std::string_view rest = name;
    rest.remove_suffix(rest.ends_with('.') ? 1 : 0);
    if (rest.size() > 253) {
        return std::nullopt;
    }
    while (true) {
        const std::size_t dot = rest.find('.');
        const std::string_view label = rest.substr(0, dot);
        if (!is_label(label)) {
            return std::nullopt;
        }
        if (dot == std::string_view::npos) {
            const bool number = label.find_first_not_of("0123456789") == std::string_view::npos;
            return number ? std::nullopt : std::optional(std::move(name));
        }
        rest.remove_prefix(dot + 1);
    }
}

Expected<std::uint16_t> parse_port(std::string_view text, PortZero port_zero) {
    const char* end = text.data() + text.size();
    std::uint16_t port = 0;
    const std::from_chars_result read = std::from_chars(text.data(), end, port);
    const std::uint16_t lowest = port_zero == PortZero::allowed ? 0 : 1;
    if (read.ec != std::errc() || read.ptr != end || port < lowest) {
        return parse_error("port " + in_quotes(text, 20) + " is not a number from " +
                           std::to_string(lowest) + " to 65535");
    }
    return port;
}

}  // namespace

std::string Address::text() const {
    const bool ipv6 = host.contains(':');
    return (ipv6 ? "[" + host + "]" : host) + ":" + std::to_string(port);
}

bool Address::is_ip() const {
    return canonical_ip(AF_INET, host) || canonical_ip(AF_INET6, host);
}

bool Address::is_wildcard() const {
    return host == "0.0.0.0" || host == "::";
}

bool Address::is_loopback() const {
    return host == "localhost" || host == "::1" ||
           (host.starts_with("127.") && canonical_ip(AF_INET, host));
}

Expected<std::string> parse_host(std::string_view text) {
    if (text.empty()) {
        return parse_error("the host is missing");
    }
    const int family = text.contains(':') ? AF_INET6 : AF_INET;
    if (std::optional<std::string> ip = canonical_ip(family, text)) {
        return *std::move(ip);
    }
    if (family == AF_INET6) {
        return parse_error(in_quotes(text) + " is not an IPv6 address");
    }
    if (std::optional<std::string> name = canonical_name(text)) {
        return *std::move(name);
    }
    return parse_error(in_quotes(text) + " is neither a host name nor an IP address");
}

Expected<Address> parse_address(std::string_view text, PortZero port_zero) {
    std::string_view host;
    std::string_view rest;  // from the colon before the port on
    const bool bracketed = text.starts_with('[');
    if (text.contains("://")) {
        return parse_error(in_quotes(text) +
                           " is not HOST:PORT; give one address, without a scheme");
    }
    if (bracketed) {
        const std::size_t end = text.find(']');
        if (end == std::string_view::npos) {
            return parse_error(in_quotes(text) + " has no closing bracket");
        }
        host = text.substr(1, end - 1);
        rest = text.substr(end + 1);
        if (!host.contains(':')) {
            return parse_error(in_quotes(host) + " is not an IPv6 address");
        }
    } else {
        const std::size_t colon = text.find(':');
        host = text.substr(0, colon);
        rest = colon == std::string_view::npos ? std::string_view() : text.substr(colon);
        if (rest.find(':', 1) != std::string_view::npos) {
            return parse_error(in_quotes(text) +
                               " has more than one colon; write an IPv6 address as [ADDRESS]:PORT");
        }
    }
    if (!rest.starts_with(':')) {
        return parse_error(in_quotes(text) + " is not HOST:PORT");
    }
    Expected<std::string> parsed_host = parse_host(host);
    if (!parsed_host) {
        const bool listen_hint = host.empty() && !bracketed;
        return parse_error(listen_hint ? in_quotes(text) + " has no host; write HOST:PORT"
                                       : parsed_host.error().text);
    }
    const Expected<std::uint16_t> port = parse_port(rest.substr(1), port_zero);
    if (!port) {
        return port.error();
    }
    return Address{*std::move(parsed_host), *port};
}

}  // namespace cairn::server
