#include "server/service/caller.h"

#include <openssl/crypto.h>

#include "server/base/token_text.h"

namespace cairn::server {

void Caller::identify(std::optional<std::string_view> credentials, const TokenView& tokens) {
    if (credentials == credentials_) {
        refresh(tokens);
        return;
    }
    credentials_ = credentials;
    look_up(tokens);
}

void Caller::look_up(const TokenView& tokens) {
    version_ = tokens.version();
    tokens_ = tokens.get();
    token_ = nullptr;
    if (!tokens_) {
        state_ = State::unready;
    } else if (tokens_->empty()) {
        state_ = State::anyone;
    } else if (!credentials_ && certificate_.empty()) {
        state_ = State::missing;
    } else if (!credentials_) {
        token_ = tokens_->find_by_certificate(certificate_);
        state_ = token_ != nullptr ? State::known : State::unknown;
    } else {
        const fsm::Token* const token = find(*credentials_);
        token_ = token != nullptr && token->kind != fsm::Token::Kind::login ? token : nullptr;
        state_ = token_ != nullptr ? State::known : State::unknown;
    }
}

const fsm::Token* Caller::find(std::string_view secret) const {
    if (!tokens_ || !is_token_text(secret)) {
        return nullptr;
    }
    const std::string hash = token_hash(secret);
    const fsm::Token* const token = tokens_->find(fsm::token_id_of(hash));
    const bool is_same = token != nullptr && token->hash.size() == hash.size() &&
                         CRYPTO_memcmp(token->hash.data(), hash.data(), hash.size()) == 0;
    return is_same ? token : nullptr;
}

std::optional<Problem> Caller::refusal() const {
    switch (state_) {
        case State::missing:
            return Problem{Cause::unauthorized,
                           "This cluster requires a token; send it as Authorization: Bearer TOKEN.",
                           Reason::token_required};
        case State::unknown:
            return credentials_ ? invalid_token()
                                : Problem{Cause::unauthorized,
                                          "No token is for the certificate " + shown(certificate_) +
                                              "; create one with cairn token create --certificate.",
                                          Reason::unknown_certificate};
        case State::unready:
            return passing(Cause::unavailable,
                           "This node doesn't know the access tokens yet; retry, or use another "
                           "node. If this lasts, /readyz says why.");
        case State::anyone:
        case State::known:
            break;
    }
    return std::nullopt;
}

const fsm::Token* Caller::owner() const {
    const fsm::Token* token = token_;
    while (token != nullptr && token->parent != 0) {
        token = tokens_->find(token->parent);
    }
    return token;
}

User Caller::user(std::uint64_t address_key) const {
    const fsm::Token* const token = owner();
    return token != nullptr ? token->id : state_ == State::anyone ? address_key : 0;
}

const fsm::Token* Caller::find_login(std::string_view secret) const {
    const fsm::Token* const token = find(secret);
    return token != nullptr && token->kind == fsm::Token::Kind::login ? token : nullptr;
}

}  // namespace cairn::server
