#include "server/connections/http/allowed_origins.h"

#include <algorithm>

#include <boost/asio/ip/address_v4.hpp>

namespace cairn::server {
namespace {

constexpr std::string_view http_scheme = "http://";
constexpr std::string_view https_scheme = "https://";
constexpr std::string_view loopback_hosts[] = {"localhost", "127.0.0.1", "[::1]"};

// ":8080" of an address on the loopback interface; empty for any other.
std::string_view loopback_port(std::string_view address) {
    for (const std::string_view host : loopback_hosts) {
        if (address.size() > host.size() && address[host.size()] == ':' &&
            equal_ignoring_case(address.substr(0, host.size()), host)) {
            return address.substr(host.size());
        }
    }
    return {};
}

bool same_place(std::string_view a, std::string_view b) {
    const auto port = loopback_port(a);
    return equal_ignoring_case(a, b) || (!port.empty() && port == loopback_port(b));
}

std::string_view without_port(std::string_view host) {
    if (!host.empty() && host.front() == '[') {
        return host.substr(0, std::min(host.find(']'), host.size() - 1) + 1);
    }
    return host.substr(0, host.find(':'));
}

bool is_ipv4(std::string_view text) {
    boost::system::error_code error;
    boost::asio::ip::make_address_v4(text, error);
    return !error;
}

bool same_name(std::string_view a, std::string_view b) {
    if (a.size() > 1 && a.back() == '.') {
        a.remove_suffix(1);
    }
    return equal_ignoring_case(a, b);
}

bool is_of_member(std::string_view origin, const MemberAddresses& members) {
    return members.any_of([origin](const std::string& member) {
        const bool is_secure = member.starts_with(https_scheme);
        const std::string_view scheme = is_secure ? https_scheme : http_scheme;
        std::string_view address = member;
        address.remove_prefix(is_secure ? https_scheme.size() : 0);
        // Browsers leave out the scheme's own port.
        const std::string_view own_port = is_secure ? ":443" : ":80";
        return origin.starts_with(scheme) &&
               (same_place(address, origin.substr(scheme.size())) ||
                (address.ends_with(own_port) &&
                 equal_ignoring_case(address.substr(0, address.size() - own_port.size()),
                                     origin.substr(scheme.size()))));
    });
}

}  // namespace

bool AllowedOrigins::contain(std::string_view origin) const {
    return std::ranges::find(configured, origin) != configured.end() ||
           (members != nullptr && is_of_member(origin, *members));
}

bool host_allowed(std::string_view host, const std::vector<std::string>& allowed_names) {
    const auto name = without_port(host);
    if (name.empty()) {
        return false;
    }
    if (name.front() == '[' || is_ipv4(name) || same_name(name, "localhost")) {
        return true;
    }
    return std::ranges::any_of(allowed_names, [name](const std::string& allowed) {
        return same_name(name, without_port(allowed));
    });
}

std::optional<std::string> host_refusal(const HttpRequest& request,
                                        const std::vector<std::string>& allowed_names) {
    const std::string_view host = request.host();
    if (host.data() == nullptr || host_allowed(host, allowed_names)) {
        return std::nullopt;
    }
    return "The host " + shown(host) +
           " is not allowed; use this node's IP address, or allow the host with --allowed-host.";
}

bool origin_allowed(const HttpRequest& request, const AllowedOrigins& allowed) {
    auto origin = request.header("Origin");
    if (origin.data() == nullptr) {
        // Browsers that leave out Origin send this instead.
        const auto site = request.header("Sec-Fetch-Site");
        return site.data() == nullptr || site == "same-origin" || site == "none";
    }
    if (allowed.contain(origin)) {
        return true;
    }
    for (const std::string_view scheme : {http_scheme, https_scheme}) {
        if (origin.substr(0, scheme.size()) == scheme) {
            origin.remove_prefix(scheme.size());
            return !origin.empty() && equal_ignoring_case(origin, request.host());
        }
    }
    return false;
}

void add_cors_headers(const HttpRequest& request, const AllowedOrigins& allowed,
                      HttpResponse& response) {
    const auto origin = request.header("Origin");
    if (!origin.empty() || !allowed.configured.empty()) {
        response.add_header("Vary", "Origin");  // for caches
    }
    if (!origin.empty() && allowed.contain(origin)) {
        response.add_header("Access-Control-Allow-Origin", origin);
        response.add_header("Access-Control-Expose-Headers",
                            "ETag, Retry-After, Allow, Idempotency-Replayed, Cairn-Index, "
                            "Cairn-Node, Cairn-Leader, Cairn-Consistency, Cairn-Expire, "
                            "Cairn-Lease, Cairn-Lock, Cairn-Type, "
                            "Cairn-Time, Cairn-By, Cairn-Create-Index, "
                            "Cairn-Version, Cairn-Tied, Cairn-Now, X-Request-Id, Server-Timing, "
                            "Cairn-Deleted-Index, Cairn-Comment");
    }
}

bool is_preflight(const HttpRequest& request) {
    return request.method == "OPTIONS" && request.count("Origin") > 0 &&
           request.count("Access-Control-Request-Method") > 0;
}

void add_preflight_headers(const HttpRequest& request, const AllowedOrigins& allowed,
                           std::string_view methods, HttpResponse& response) {
    if (!is_preflight(request) || !allowed.contain(request.header("Origin"))) {
        return;
    }
    response.add_header("Access-Control-Allow-Methods", methods);
    response.add_header(
        "Access-Control-Allow-Headers",
        "Authorization, Content-Type, If-Match, If-None-Match, Idempotency-Key, Last-Event-ID, "
        "traceparent, X-Request-Id, Cairn-Store, Cairn-Prefix, X-API-Key");
    response.add_header("Access-Control-Max-Age", "600");
}

}  // namespace cairn::server
