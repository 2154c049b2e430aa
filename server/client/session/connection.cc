#include "server/client/session/connection.h"

#include <utility>

#include "server/base/token_text.h"

namespace cairn::client {

server::Expected<server::Endpoint> Connection::parse_endpoint(const std::string& text) {
    const server::Expected<server::Endpoint> endpoint = server::parse_endpoint(text);
    if (endpoint && !endpoint->address.is_loopback() && text.find("://") == std::string::npos) {
        ambiguous_endpoint = text;
    }
    return endpoint;
}

server::Expected<server::HttpAccess> Connection::access() const {
    if (certificate.empty() && !key.empty()) {
        return server::parse_error(
            "--client-key: needs --client-cert, the certificate that it belongs to");
    }
    if (!user.empty() && !token_file.empty()) {
        return server::parse_error("--user: give only one of --user and --token-file");
    }
    server::HttpAccess found{.token = user.empty() ? token : "",
                             .ca = ca,
                             .certificate = certificate,
                             .key = key,
                             .store = store};
    if (!token_file.empty()) {
        server::Expected<std::string> read = server::read_token_file(token_file);
        if (!read) {
            return server::parse_error("--token-file: " + read.error().text);
        }
        found.token = *std::move(read);
    }
    if ((!found.token.empty() || !user.empty()) && !ambiguous_endpoint.empty()) {
        return server::parse_error("--endpoint: write https:// before " + ambiguous_endpoint +
                                   ", or http:// to send the " +
                                   (user.empty() ? "token" : "password") + " without encryption");
    }
    return found;
}

}  // namespace cairn::client
