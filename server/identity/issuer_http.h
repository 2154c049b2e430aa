// How the node reaches issuers. server/program supplies the HTTP client. Plain values.
#pragma once

#include <functional>
#include <stop_token>
#include <string>
#include <string_view>

#include "server/base/endpoint.h"
#include "server/base/expected.h"

namespace cairn::server {

struct IssuerUrl {
    Endpoint endpoint;
    std::string host;    // for the header Host
    std::string target;  // the path and the query
};

// Accepts https://, and http:// for loopback.
Expected<IssuerUrl> parse_issuer_url(std::string_view text);

struct IssuerRequest {
    IssuerUrl url;
    std::string ca;                  // a PEM file; empty: the CAs of the system
    std::string authorization = {};  // the header
    std::string form = {};           // the body of a POST; empty: a GET
};

struct IssuerResponse {
    unsigned status = 0;
    std::string body;
    std::string cache_control = {};  // the header
};

// Blocks for a bounded time, or until the stop. It limits the size of the response, and follows no
// redirect. For any thread.
using IssuerHttp =
    std::function<Expected<IssuerResponse>(const IssuerRequest&, const std::stop_token&)>;

}  // namespace cairn::server
