#include "server/connections/http/credentials.h"

#include "server/connections/http/allowed_origins.h"

namespace cairn::server {

std::optional<std::string_view> credentials_of(const HttpRequest& request) {
    constexpr std::string_view bearer_scheme = "Bearer ";
    // For web pages, which can't set headers of a WebSocket.
    constexpr std::string_view bearer_subprotocol = "cairn.bearer.";
    const std::string_view header = request.header("Authorization");
    if (equal_ignoring_case(header.substr(0, bearer_scheme.size()), bearer_scheme)) {
        return header.substr(bearer_scheme.size());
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

std::string_view login_of(const HttpRequest& request, const Caller& caller) {
    for (std::string_view cookie : request.elements("Cookie", ';')) {
        if (take_part(cookie, '=') == login_cookie && caller.find_login(cookie) != nullptr) {
            return cookie;
        }
    }
    return {};
}

void ClientCertificate::apply(const HttpRequest& request, Caller& caller) {
    const bool counts = !common_name_.empty() && origin_allowed(request, {});
    if (std::exchange(is_applied_, counts) != counts) {
        caller.set_certificate(counts ? common_name_ : std::string());
    }
}

}  // namespace cairn::server
