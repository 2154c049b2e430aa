#include "server/client/session/code_flow.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdlib>
#include <cstring>
#include <optional>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <boost/asio/write.hpp>
#include <boost/beast/core.hpp>
#include <boost/beast/http.hpp>
#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include "server/base/coroutine.h"
#include "server/base/percent.h"
#include "server/base/printable.h"
#include "server/base/token_text.h"
#include "server/client/api/encoding.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

// The random part of a token: 256 bits in the alphabet of RFC 7636.
std::string random_flow_text() {
    return server::make_token().substr(std::string_view("cairn_").size());
}

bool has_variable(const char* name) {
    const char* const text = std::getenv(name);
    return text != nullptr && *text != '\0';
}

// Returns an empty string if the user can't see a browser that starts on this machine.
std::string browser_program() {
    if (has_variable("BROWSER")) {
        return std::getenv("BROWSER");
    }
    return has_variable("DISPLAY") || has_variable("WAYLAND_DISPLAY") ? "xdg-open" : "";
}

// The browser outlives this process, so it gets its own session and none of the standard streams.
void start_browser(std::string program, std::string url) {
    posix_spawn_file_actions_t actions;
    ::posix_spawn_file_actions_init(&actions);
    for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
        ::posix_spawn_file_actions_addopen(&actions, stream, "/dev/null", O_RDWR, 0);
    }
    ::posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
    posix_spawnattr_t attributes;
    ::posix_spawnattr_init(&attributes);
    ::posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID);
    const std::array<char*, 3> words{program.data(), url.data(), nullptr};
    const int error =
        ::posix_spawnp(nullptr, words[0], &actions, &attributes, words.data(), environ);
    ::posix_spawnattr_destroy(&attributes);
    ::posix_spawn_file_actions_destroy(&actions);
    if (error != 0) {
        complain("can't open a browser: " + server::printable(program) + ": " +
                 std::strerror(error));
    }
}

// Waits for the redirect that has the `state` of this sign-in. Other requests don't end the wait,
// because every web page and every user of this machine can send one.
class RedirectWaiter {
 public:
    RedirectWaiter(std::uint16_t port, std::string state);

    // Returns the parameters of the redirect.
    Json wait();

 private:
    static constexpr std::size_t address_bytes_max = 16'384;
    static constexpr std::size_t connections_max = 32;

    std::optional<Json> parameters_of(std::string_view address) const;
    server::Task accept();
    server::Task respond(server::Socket socket);
    void read_pasted();

    const std::string state_;
    std::optional<Json> redirect_;
    std::string pasted_;  // a line without its end
    bool has_input_ = true;
    std::size_t connections_ = 0;
    server::net::io_context context_{1};
    server::Acceptor acceptor_{context_.get_executor()};
};

RedirectWaiter::RedirectWaiter(std::uint16_t port, std::string state) : state_(std::move(state)) {
    try {
        acceptor_ = server::Acceptor(context_.get_executor(),
                                     {server::net::ip::address_v4::loopback(), port});
    } catch (const boost::system::system_error& error) {
        throw Failure(fmt::format("can't listen on 127.0.0.1:{}: {}; choose another with --port",
                                  port, error.code().message()));
    }
    server::spawn(context_.get_executor(), accept(), "waiting for the browser");
}

std::optional<Json> RedirectWaiter::parameters_of(std::string_view address) const {
    std::vector<server::QueryParameter> parameters;
    std::string error;
    address = address.substr(0, address.find_last_not_of(" \t\r") + 1);
    address = address.substr(0, address.find('#'));
    if (!server::parse_query(server::split_target(address).second, parameters, error)) {
        return std::nullopt;
    }
    Json found = Json::object();
    for (const auto& [name, value] : parameters) {
        found[name] = value;
    }
    // The address that this command has printed has the state too.
    const bool is_response = found.contains("code") || found.contains("error");
    return is_response && string_of(found, "state") == state_ ? std::optional(found) : std::nullopt;
}

server::Task RedirectWaiter::accept() {
    while (true) {
        server::Socket socket(context_.get_executor());
        const auto [error] = co_await acceptor_.async_accept(socket, server::as_value);
        if (error) {
            complain("can't accept the browser's connection, so paste the address: " +
                     error.message());
            co_return;
        }
        if (connections_ < connections_max) {
            ++connections_;
            server::spawn(context_.get_executor(), respond(std::move(socket)), "a redirect");
        }
    }
}

server::Task RedirectWaiter::respond(server::Socket socket) {
    namespace http = boost::beast::http;
    boost::beast::basic_stream<server::net::ip::tcp, server::Executor> stream(std::move(socket));
    stream.expires_after(std::chrono::seconds(10));
    boost::beast::flat_buffer buffer;
    http::request_parser<http::empty_body> parser;
    parser.header_limit(4 * address_bytes_max);  // all programs on loopback share their cookies
    const auto [error, size] =
        co_await http::async_read_header(stream, buffer, parser, server::as_value);
    if (!error) {
        const std::optional<Json> found = parameters_of(std::string(parser.get().target()));
        http::response<http::string_body> response(
            found ? http::status::ok : http::status::bad_request, 11,
            found ? "You can close this tab, and return to the terminal.\n"
                  : "This address is not from the sign-in that cairn login is waiting for.\n");
        response.set(http::field::content_type, "text/plain");
        response.keep_alive(false);
        response.prepare_payload();
        const std::string bytes = (std::ostringstream() << response.base()).str() + response.body();
        // The code is valid even if the browser doesn't read the response.
        co_await server::net::async_write(stream, server::net::buffer(bytes), server::as_value);
        redirect_ = redirect_ ? redirect_ : found;
    }
    --connections_;
}

// Asio would make standard input non-blocking, also for the shell that shares it.
void RedirectWaiter::read_pasted() {
    pollfd input{.fd = STDIN_FILENO, .events = POLLIN, .revents = 0};
    if (!has_input_ || ::poll(&input, 1, 0) <= 0) {
        return;
    }
    std::array<char, address_bytes_max> piece;
    const ssize_t size = ::read(STDIN_FILENO, piece.data(), piece.size());
    has_input_ = size > 0;
    pasted_ += has_input_ ? std::string(piece.data(), static_cast<std::size_t>(size)) : "\n";
    while (!redirect_ && (pasted_.contains('\n') || pasted_.size() > address_bytes_max)) {
        const std::string line = pasted_.substr(0, pasted_.find('\n'));
        pasted_.erase(0, line.size() + 1);
        redirect_ = parameters_of(line);
        if (!redirect_ && !line.empty()) {
            complain(
                "that address is not from this sign-in; paste the whole address of the "
                "browser's last page");
        }
    }
}

Json RedirectWaiter::wait() {
    const auto give_up_at = std::chrono::steady_clock::now() + std::chrono::minutes(10);
    const auto keeps_running = server::net::make_work_guard(context_);
    while (!redirect_) {
        if (std::chrono::steady_clock::now() >= give_up_at) {
            throw Failure("nobody signed in within 10 minutes; run cairn login again");
        }
        context_.run_for(std::chrono::milliseconds(50));
        read_pasted();
    }
    return *redirect_;
}

std::string authorization_url(const Json& issuer, const RedeemCode& request,
                              const std::string& state) {
    std::string url = string_of(issuer, "authorization_endpoint");
    if (!parse_private_url(url)) {
        throw Failure("the issuer's address " + server::in_quotes(url) + " is not https://");
    }
    std::string scopes = string_of(issuer, "scopes");
    for (const Json& scope : member_of(issuer, "scopes")) {
        if (member_of(issuer, "scopes").is_array() && scope.is_string()) {
            scopes += (scopes.empty() ? "" : " ") + scope.get<std::string>();
        }
    }
    add_parameter("response_type", "code", url);
    add_parameter("client_id", string_of(issuer, "client_id"), url);
    add_parameter("redirect_uri", request.redirect_uri, url);
    add_parameter("scope", scopes.empty() ? "openid" : scopes, url);
    add_parameter("state", state, url);
    add_parameter("nonce", request.nonce, url);
    add_parameter("code_challenge", to_base64url(server::token_hash(request.code_verifier)), url);
    add_parameter("code_challenge_method", "S256", url);
    return url;
}

}  // namespace

RedeemCode authorize_in_browser(const Json& issuer, std::uint16_t port, bool opens_browser) {
    RedeemCode request{.issuer = string_of(issuer, "name"),
                       .code = {},
                       .code_verifier = random_flow_text(),
                       .redirect_uri = fmt::format("http://127.0.0.1:{}/callback", port),
                       .nonce = random_flow_text()};
    const std::string state = random_flow_text();
    const std::string url = authorization_url(issuer, request, state);
    RedirectWaiter waiter(port, state);
    complain("sign in at " + server::printable(url));
    complain(
        "if the browser is on another machine, its last page won't load; paste that page's "
        "address here");
    if (const std::string browser = browser_program(); opens_browser && !browser.empty()) {
        start_browser(browser, url);
    }
    const Json redirect = waiter.wait();
    // The code of one issuer must not go to another (RFC 9207).
    const auto without_slash = [](const std::string& text) {
        return text.substr(0, text.find_last_not_of('/') + 1);
    };
    if (const std::string sender = string_of(redirect, "iss");
        !sender.empty() && without_slash(sender) != without_slash(string_of(issuer, "url"))) {
        throw Failure("the redirect is from another issuer, " + server::in_quotes(sender));
    }
    if (redirect.contains("error")) {
        const std::string description = string_of(redirect, "error_description");
        throw Failure(
            "the issuer refused the sign-in: " + server::in_quotes(string_of(redirect, "error")) +
            (description.empty() ? "" : ", " + server::in_quotes(description, 500)));
    }
    request.code = string_of(redirect, "code");
    return request;
}

}  // namespace cairn::client
