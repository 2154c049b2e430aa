#include "server/connections/http/credentials.h"

#include <algorithm>
#include <array>

#include "server/base/percent.h"

namespace cairn::server {

bool is_ofrep(const HttpRequest& request) {
    return request.target.starts_with("/ofrep/") || request.target.starts_with("//ofrep/");
}

std::optional<std::string_view> credentials_of(const HttpRequest& request, bool has_certificate) {
    constexpr std::string_view bearer_scheme = "Bearer ";
    // For web pages, which can't set headers of a WebSocket.
    constexpr std::string_view bearer_subprotocol = "cairn.bearer.";
    const std::string_view header = request.header("Authorization");
    if (equal_ignoring_case(header.substr(0, bearer_scheme.size()), bearer_scheme)) {
        return header.substr(bearer_scheme.size());
    }
    if (is_ofrep(request) && request.count("X-API-Key") == 1 &&
        (!has_certificate || request.header("X-API-Key").starts_with("cairn_"))) {
        return request.header("X-API-Key");
    }
    if (request.upgrade_websocket) {
        for (const std::string_view offered : request.elements("Sec-WebSocket-Protocol")) {
            if (offered.starts_with(bearer_subprotocol)) {
                return offered.substr(bearer_subprotocol.size());
            }
        }
    }
    return std::nullopt;
}

std::optional<std::string> store_of(const HttpRequest& request) {
    std::optional<std::string> store;
    if (const std::string_view header = request.header("Cairn-Store"); header.data() != nullptr) {
        store = header;
    }
    const std::string_view query = split_target(request.target).second;
    if (!query.contains("store") && !query.contains('%')) {
        return store;
    }
    std::vector<QueryParameter> parameters;
    std::string error;
    if (!parse_query(query, parameters, error)) {
        // The etcd port ignores the rest of a query, and must not fall back to the default store.
        const bool names_store = query.starts_with("store=") || query.contains("&store=");
        return names_store ? std::string(query) : store;
    }
    for (const QueryParameter& parameter : parameters) {
        if (parameter.name == "store") {
            store = store && *store != parameter.value ? *store + ", " + parameter.value
                                                       : parameter.value;
        }
    }
    return store;
}

std::vector<LoginCookie> login_cookies_of(const HttpRequest& request) {
    std::vector<LoginCookie> cookies;
    for (std::string_view cookie : request.elements("Cookie", ';')) {
        const std::string_view name = take_part(cookie, '=');
        if (name.starts_with(login_cookie) &&
            name.find_first_not_of("_0123456789", login_cookie.size()) == std::string_view::npos) {
            cookies.push_back({name, cookie});
        }
    }
    return cookies;
}

std::string_view login_of(const HttpRequest& request, const Caller& caller) {
    std::string_view undecided;
    for (const LoginCookie& cookie : login_cookies_of(request)) {
        if (caller.find_login(cookie.secret) != nullptr) {
            return cookie.secret;
        }
        if (undecided.empty() && caller.may_be_in_unknown_store(cookie.secret)) {
            undecided = cookie.secret;
        }
    }
    return undecided;
}

std::string login_cookie_name(const HttpRequest& request, const Caller& caller) {
    bool is_taken = false;
    for (const LoginCookie& cookie : login_cookies_of(request)) {
        if (caller.find_login(cookie.secret) != nullptr) {
            return std::string(cookie.name);
        }
        is_taken = is_taken || cookie.name == login_cookie;
    }
    if (!is_taken) {
        return std::string(login_cookie);
    }
    // The port tells clusters apart even if they have the same id, as copies do.
    const std::string_view host = request.host();
    const std::string_view port = host.substr(host.find_last_not_of("0123456789") + 1);
    return std::string(login_cookie) + "_" + std::string(port);
}

bool is_proxy_header(std::string_view name) {
    constexpr auto names =
        std::to_array<std::string_view>({"forwarded", "via", "x-forwarded-for", "x-forwarded-host",
                                         "x-forwarded-proto", "x-real-ip", "grpcgateway-accept"});
    return std::ranges::any_of(
        names, [name](std::string_view each) { return equal_ignoring_case(name, each); });
}

}  // namespace cairn::server
