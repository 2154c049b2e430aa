#include "server/client/session/connection.h"

#include <filesystem>
#include <system_error>
#include <utility>

#include "server/base/token_text.h"
#include "server/client/session/token_sources.h"

namespace cairn::client {

server::Expected<server::Endpoint> Connection::parse_endpoint(const std::string& text) {
    const server::Expected<server::Endpoint> endpoint = server::parse_endpoint(text);
    if (endpoint && !endpoint->address.is_loopback() && !text.contains("://")) {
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
    if (!github_audience.empty() && (!user.empty() || !token_file.empty())) {
        return server::parse_error("--github-audience: can't be used with --user or --token-file");
    }
    server::HttpAccess found{.token = user.empty() ? token : "",
                             .ca = ca,
                             .certificate = certificate,
                             .key = key,
                             .store = store};
    if (!token_file.empty()) {
        server::Expected<std::string> read = server::read_token_or_jwt_file(token_file);
        if (!read) {
            return server::parse_error(
                (is_login ? "the sign-in of cairn login: " : "--token-file: ") + read.error().text);
        }
        found.token = *std::move(read);
        // A pipe can be read only once.
        if (std::error_code unusable; std::filesystem::is_regular_file(token_file, unusable)) {
            found.token_source = token_file_source(
                token_file, found.token, is_login ? "To sign in again, run cairn login." : "");
        }
    }
    if (!github_audience.empty()) {
        server::Expected<server::TokenSource> source = github_token_source(github_audience);
        if (!source) {
            return server::parse_error("--github-audience: " + source.error().text);
        }
        found.token_source = *std::move(source);
    }
    if (has_token() && !ambiguous_endpoint.empty()) {
        return server::parse_error("--endpoint: write https:// before " + ambiguous_endpoint +
                                   ", or http:// to send the " +
                                   (user.empty() ? "token" : "password") + " without encryption");
    }
    return found;
}

}  // namespace cairn::client
