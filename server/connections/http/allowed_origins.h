// Which host names and web pages may use this node: the Host check against DNS rebinding, the
// Origin check against pages of other sites, and CORS.
//
// Functions are for any thread. This isn't authentication: programs other than browsers can send
// any Host and Origin.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/connections/http/http_response.h"
#include "server/connections/http/http_types.h"
#include "server/store/backend.h"

namespace cairn::server {

// Origins that may use this node in addition to its own.
struct AllowedOrigins {
    std::vector<std::string> configured;       // as browsers write them
    const MemberAddresses* members = nullptr;  // null: only the configured ones

    // For members, all names of the loopback interface are the same host, because people open
    // http://localhost:8080 for a node that listens on 127.0.0.1:8080.
    bool contain(std::string_view origin) const;
};

// Whether `host`, a valid Host header, names this node. IP addresses and localhost always do: DNS
// rebinding needs a name that the attacker controls. Ports, case and one trailing dot are ignored.
bool host_allowed(std::string_view host, const std::vector<std::string>& allowed_names);

// Why a request isn't for this node, going by its Host; none if it is.
std::optional<std::string> host_refusal(const HttpRequest& request,
                                        const std::vector<std::string>& allowed_names);

// Whether the request may write or open streams. Requests of other programs than browsers may, and
// those of pages from this host or an allowed origin.
bool origin_allowed(const HttpRequest& request, const AllowedOrigins& allowed);

// For every response: what a browser may show the page that sent the request. Never allows "*" or
// credentials.
void add_cors_headers(const HttpRequest& request, const AllowedOrigins& allowed,
                      HttpResponse& response);
// Whether a browser asks for permission to send a request. Load balancers send OPTIONS too, as a
// health check.
bool is_preflight(const HttpRequest& request);
// For the response to a preflight request to a path with these methods.
void add_preflight_headers(const HttpRequest& request, const AllowedOrigins& allowed,
                           std::string_view methods, HttpResponse& response);

}  // namespace cairn::server
