// Who sends a request, according to the tokens as this node knows them.
//
// For the gateway thread. A token never gets other rights: once it is revoked or has expired, it is
// gone.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "fsm/tokens.h"
#include "server/node/backend.h"
#include "server/service/problem.h"

namespace cairn::server {

class Caller {
 public:
    enum class State : std::uint8_t {
        anyone,   // authentication is off
        known,    // has a valid token
        missing,  // sent no token
        unknown,  // sent one, or a certificate, that this node doesn't know
        unready,  // this node doesn't know the tokens yet
    };

    // Takes the token that a request was sent with, which may be anything. Costs next to nothing if
    // it is the same as the last one.
    void identify(std::optional<std::string_view> credentials, const TokenView& tokens);
    // The common name of the verified certificate of its connection. It counts for requests that
    // are sent without a token. Before the first identify().
    void set_certificate(std::string common_name) {
        certificate_ = std::move(common_name);
        version_ = 0;
    }
    // Looks its token up again if the tokens have changed.
    void refresh(const TokenView& tokens) {
        if (tokens.version() != version_) {
            look_up(tokens);
        }
    }

    bool is_same_as(const Caller& other) const {
        return credentials_ == other.credentials_ && certificate_ == other.certificate_;
    }
    State state() const { return state_; }
    bool has_sent_token() const { return credentials_.has_value(); }
    bool is_admitted() const { return state_ <= State::known; }
    // Why it isn't admitted; none if it is.
    std::optional<Problem> refusal() const;
    bool allows(fsm::Access access, std::string_view name) const {
        return state_ == State::anyone || (token_ != nullptr && token_->allows(access, name));
    }

    // The tokens that these return are valid until the next identify() or refresh().

    // Null unless `known`.
    const fsm::Token* token() const { return token_; }
    fsm::TokenId id() const { return token_ == nullptr ? 0 : token_->id; }
    // For a session of the dashboard, the token that signed in; otherwise token().
    const fsm::Token* owner() const;
    // For whom it takes the node's limited resources: owner(), or without tokens the client's
    // address. All that lack a valid token are one user.
    User user(std::uint64_t address_key) const;
    // The login with this secret, or null: see SignIn.
    const fsm::Token* find_login(std::string_view secret) const;
    // Null while `unready`.
    const fsm::SharedTokens& tokens() const { return tokens_; }

 private:
    void look_up(const TokenView& tokens);
    const fsm::Token* find(std::string_view secret) const;

    State state_ = State::unready;
    std::uint64_t version_ = 0;  // TokenView::version()
    fsm::SharedTokens tokens_;
    const fsm::Token* token_ = nullptr;       // in tokens_
    std::optional<std::string> credentials_;  // as sent
    std::string certificate_;                 // empty: none
};

}  // namespace cairn::server
