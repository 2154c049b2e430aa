#include "server/api/access.h"

#include <utility>

#include <openssl/crypto.h>

#include "server/api/exchange.h"
#include "server/base/token_text.h"

namespace cairn::server {
namespace {

constexpr std::string_view bearer_scheme = "Bearer ";
// For web pages, which can't set headers of a WebSocket.
constexpr std::string_view bearer_subprotocol = "cairn.bearer.";

// The token in the request, which may be anything; data() == nullptr: none.
std::string_view credentials_of(const HttpRequest& request) {
    const std::string_view header = request.header("Authorization");
    if (equal_ignoring_case(header.substr(0, bearer_scheme.size()), bearer_scheme)) {
        return header.substr(bearer_scheme.size());
    }
    if (!request.upgrade_websocket) {
        return {};
    }
    for (const auto& [name, value] : request.headers) {
        if (!equal_ignoring_case(name, "Sec-WebSocket-Protocol")) {
            continue;
        }
        for (std::string_view rest = value; !rest.empty();) {
            const std::string_view offered = take_part(rest, ',');
            if (offered.starts_with(bearer_subprotocol)) {
                return offered.substr(bearer_subprotocol.size());
            }
        }
    }
    return {};
}

const fsm::Token* find_token(std::string_view text, const fsm::TokenTable& tokens) {
    if (!is_token_text(text)) {
        return nullptr;
    }
    const std::string hash = token_hash(text);
    const fsm::Token* const token = tokens.find(fsm::token_id_of(hash));
    const bool is_same = token != nullptr && token->hash.size() == hash.size() &&
                         CRYPTO_memcmp(token->hash.data(), hash.data(), hash.size()) == 0;
    return is_same ? token : nullptr;
}

bool forbid(std::string_view detail, Exchange& exchange) {
    respond_problem(exchange, Code::forbidden, detail);
    return false;
}

}  // namespace

Caller::Caller(const HttpRequest& request, const TokenView& tokens)
    : version_(tokens.version()), tokens_(tokens.get()) {
    if (!tokens_) {
        return;
    }
    if (tokens_->empty()) {
        state_ = State::anyone;
        return;
    }
    const std::string_view credentials = credentials_of(request);
    credentials_ = credentials;
    const fsm::Token* const token = find_token(credentials, *tokens_);
    if (token != nullptr && token->kind != fsm::Token::Kind::login) {
        token_ = token;
        state_ = State::known;
    } else {
        state_ = credentials.data() == nullptr ? State::missing : State::unknown;
    }
}

const Caller& Caller::anyone() {
    static const Caller caller({}, TokenView());
    return caller;
}

const Caller& Caller::unready() {
    static const Caller caller;
    return caller;
}

bool Caller::is_sender_of(const HttpRequest& request, const TokenView& tokens) const {
    return tokens.version() == version_ &&
           (state_ == State::anyone ||
            (state_ == State::known && credentials_of(request) == credentials_));
}

bool Caller::stays(const TokenView& tokens) {
    if (tokens.version() == version_) {
        return is_admitted();
    }
    const std::uint64_t version = tokens.version();
    fsm::SharedTokens current = tokens.get();
    const fsm::Token* const token = current ? current->find(id()) : nullptr;
    if (state_ == State::anyone ? !current || !current->empty() : token == nullptr) {
        return false;
    }
    version_ = version;
    tokens_ = std::move(current);
    token_ = token;
    return true;
}

const fsm::Token* login_of(const HttpRequest& request, const fsm::TokenTable& tokens) {
    for (const auto& [name, value] : request.headers) {
        std::string_view rest = equal_ignoring_case(name, "Cookie") ? value : std::string_view();
        while (!rest.empty()) {
            std::string_view cookie = take_part(rest, ';');
            if (take_part(cookie, '=') != login_cookie) {
                continue;
            }
            const fsm::Token* const token = find_token(cookie, tokens);
            if (token != nullptr && token->kind == fsm::Token::Kind::login) {
                return token;
            }
        }
    }
    return nullptr;
}

bool admit_caller(Exchange& exchange) {
    const Caller::State state = exchange.caller->state();
    if (exchange.caller->is_admitted()) {
        return true;
    }
    if (state == Caller::State::unready) {
        ProblemExtras extras;
        extras.retry_after_s = 1;
        respond_problem(exchange, Code::unavailable,
                        "This node doesn't know the access tokens yet; retry, or use another node. "
                        "If this lasts, /readyz says why.",
                        extras);
        return false;
    }
    respond_problem(exchange, Code::unauthorized,
                    state == Caller::State::missing
                        ? "This cluster requires a token; send it as Authorization: Bearer TOKEN."
                        : "The token is not valid; it may have been revoked or have expired.");
    exchange.response.add_header("WWW-Authenticate", "Bearer");
    return false;
}

bool is_administrative(Operation::Kind kind) {
    using Kind = Operation::Kind;
    switch (kind) {
        case Kind::write:
        case Kind::change_tokens:
        case Kind::transaction:
        case Kind::get:
        case Kind::list:
        case Kind::history:
        case Kind::cluster_status:
        case Kind::metrics:
            return false;
        case Kind::take_snapshot:
        case Kind::transfer_leadership:
        case Kind::add_member:
        case Kind::remove_member:
        case Kind::backup:
        case Kind::next_piece:
        case Kind::end_wait:
        case Kind::read_tokens:
            break;
    }
    return true;
}

bool authorize(Operation& operation, Exchange& exchange) {
    using Kind = Operation::Kind;
    const Caller& caller = *exchange.caller;
    if (is_administrative(operation.kind) && !caller.allows(fsm::Access::admin, {})) {
        return forbid("Only tokens of administrators allow this.", exchange);
    }
    const bool reads = operation.kind == Kind::get || operation.kind == Kind::list ||
                       operation.kind == Kind::history;
    if (reads && !caller.allows(fsm::Access::read, operation.name)) {
        return forbid(
            "Your token doesn't allow reading " +
                (operation.kind == Kind::list ? "all names that start with " + shown(operation.name)
                                              : shown(operation.name)) +
                ".",
            exchange);
    }
    if (operation.kind == Kind::write && !caller.allows(fsm::Access::write, operation.name)) {
        return forbid("Your token doesn't allow writing " + shown(operation.name) + ".", exchange);
    }
    if (operation.kind == Kind::transaction) {
        for (const auto& [access, name] : exchange.uses) {
            if (!caller.allows(access, name)) {
                return forbid(
                    "Your token doesn't allow " +
                        std::string(access == fsm::Access::read ? "reading " : "writing ") +
                        shown(name) + ".",
                    exchange);
            }
        }
    }
    operation.sender = caller.id();
    if (operation.sender != 0 && !operation.command.empty()) {
        fsm::append_sender(operation.sender, operation.command);
    }
    return true;
}

bool authorize(const StreamRequest& stream, Exchange& exchange) {
    if (exchange.caller->allows(fsm::Access::read, stream.name)) {
        return true;
    }
    return forbid("Your token doesn't allow reading " +
                      (stream.prefix ? "all names that start with " : std::string()) +
                      shown(stream.name) + ".",
                  exchange);
}

}  // namespace cairn::server
