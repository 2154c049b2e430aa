#include "server/client/session/token_sources.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/base/token_text.h"
#include "server/client/api/encoding.h"
#include "server/client/api/endpoints.h"
#include "server/client/api/json.h"
#include "server/client/api/stopwatch.h"

namespace cairn::client {
namespace {

// Returns 0 if the JWT doesn't say. This machine's clock counts only for a JWT without `iat`.
std::int64_t jwt_lifetime_ns(const std::string& jwt) {
    const std::size_t start = jwt.find('.') + 1;
    const Json claims = parse_json(from_base64url(jwt.substr(start, jwt.rfind('.') - start)));
    const std::uint64_t issued_s =
        claims.contains("iat") ? number_of(claims, "iat")
                               : static_cast<std::uint64_t>(Stopwatch().utc_ns / server::ns_per_s);
    constexpr std::uint64_t lifetime_s_max = 86'400;
    const std::uint64_t lifetime_s = std::max(number_of(claims, "exp"), issued_s) - issued_s;
    return static_cast<std::int64_t>(std::min(lifetime_s, lifetime_s_max)) * server::ns_per_s;
}

class GithubTokens {
 public:
    GithubTokens(WebAddress address, std::string request_token)
        : address_(std::move(address)),
          client_({.token = std::move(request_token), .ca_option = "SSL_CERT_FILE"}) {}

    server::CurrentToken current(server::HttpPatience patience);

 private:
    // Returns the failure, or nullopt if it has replaced the JWT.
    std::optional<server::CurrentToken> fetch(const server::HttpPatience& patience);

    const WebAddress address_;
    std::mutex mutex_;  // for the rest; it is held during a fetch, so that threads share the result
    server::HttpClient client_;
    std::string jwt_;
    Stopwatch age_;
    std::int64_t lifetime_ns_ = 0;
    std::int64_t renew_ns_ = 0;  // the age for the next fetch
};

server::CurrentToken GithubTokens::current(server::HttpPatience patience) {
    const std::lock_guard lock(mutex_);
    const auto is_valid = [this] { return !jwt_.empty() && age_.at_most_ns() < lifetime_ns_; };
    if (!is_valid() || age_.at_most_ns() >= renew_ns_) {
        if (is_valid()) {  // a slow GitHub must not use up the time for renewing a lock
            patience.timeout /= 3;
        }
        const std::optional<server::CurrentToken> failure = fetch(patience);
        if (failure && !is_valid()) {
            return *failure;
        }
        renew_ns_ = failure ? age_.at_most_ns() + lifetime_ns_ / 10 : lifetime_ns_ / 2;
    }
    return {.token = jwt_,
            .advice = "Check --github-audience, and that a token has the claims of this job."};
}

std::optional<server::CurrentToken> GithubTokens::fetch(const server::HttpPatience& patience) {
    const Stopwatch age;
    const server::HttpReply reply = client_.ask(
        address_.endpoint, {.target = address_.target},
        {.timeout = patience.timeout, .end_at = patience.end_at, .stop = patience.stop});
    const server::Expected<std::string> jwt =
        server::parse_token_or_jwt(string_of(parse_json(reply.body), "value"));
    if (reply.failure.empty() && reply.status == 200 && jwt && server::is_jwt_text(*jwt)) {
        jwt_ = *jwt;
        age_ = age;
        lifetime_ns_ = jwt_lifetime_ns(jwt_);
        return std::nullopt;
    }
    const std::string cause = !reply.failure.empty() ? reply.failure
                              : reply.status == 200 ? "the response has no JWT"
                                                    : "HTTP status " + std::to_string(reply.status);
    return server::CurrentToken{
        .advice = "--github-audience: can't get a JWT from GitHub: " + cause,
        .is_final = reply.is_final || !judge(reply, Repeat::harmless, false).again};
}

}  // namespace

server::TokenSource token_file_source(std::string path, std::string token, std::string advice) {
    struct Last {
        std::mutex mutex;
        std::string token;
    };
    const auto last = std::make_shared<Last>();
    last->token = std::move(token);
    return [last, path = std::move(path), advice = std::move(advice)](const server::HttpPatience&) {
        const std::lock_guard lock(last->mutex);
        const server::Expected<std::string> read = server::read_token_or_jwt_file(path);
        if (read) {
            last->token = *read;
        }
        return server::CurrentToken{.token = last->token,
                                    .advice = read || !advice.empty()
                                                  ? advice
                                                  : "The token file has no new token: " +
                                                        server::printable(read.error().text)};
    };
}

server::Expected<server::TokenSource> github_token_source(const std::string& audience) {
    const char* const url = std::getenv("ACTIONS_ID_TOKEN_REQUEST_URL");
    const char* const token = std::getenv("ACTIONS_ID_TOKEN_REQUEST_TOKEN");
    if (url == nullptr || token == nullptr || *url == '\0' || *token == '\0') {
        return server::parse_error(
            "needs ACTIONS_ID_TOKEN_REQUEST_URL and ACTIONS_ID_TOKEN_REQUEST_TOKEN; give the job "
            "the permission id-token: write");
    }
    std::optional<WebAddress> address = parse_private_url(url);
    if (!address) {
        return server::parse_error("ACTIONS_ID_TOKEN_REQUEST_URL must be an https:// address");
    }
    add_parameter("audience", audience, address->target);
    const auto tokens = std::make_shared<GithubTokens>(*std::move(address), token);
    return server::TokenSource(
        [tokens](const server::HttpPatience& patience) { return tokens->current(patience); });
}

}  // namespace cairn::client
