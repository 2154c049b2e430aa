#include "server/service/caller.h"

#include <algorithm>
#include <utility>

#include <openssl/crypto.h>

#include "server/base/token_text.h"

namespace cairn::server {

namespace {

// The first result of `find` in the tokens of any store, and that store; null for the default one.
template <class Find>
std::pair<const fsm::Token*, const VisibleStore*> find_in_stores(const AccessState& access,
                                                                 const Find& find) {
    if (const fsm::Token* const token = access.tokens ? find(*access.tokens) : nullptr) {
        return {token, nullptr};
    }
    for (const std::shared_ptr<const VisibleStore>& store : access.stores) {
        if (const fsm::Token* const token = store->tokens ? find(*store->tokens) : nullptr) {
            return {token, store.get()};
        }
    }
    return {};
}

}  // namespace

void Caller::identify(std::optional<std::string_view> credentials, const TokenView& tokens) {
    if (credentials != credentials_ || tokens.version() != version_ || has_wrong_store()) {
        credentials_ = credentials;
        store_ = nullptr;
        has_store_ = false;
        look_up(tokens);
    }
}

void Caller::look_up(const TokenView& tokens) {
    version_ = tokens.version();
    access_ = tokens.state();
    authenticate();
    if (is_admitted()) {
        find_store();
    }
}

void Caller::authenticate() {
    tokens_ = access_->tokens;
    token_ = nullptr;
    home_ = fsm::default_store_id;
    if (!tokens_ || tokens_->empty()) {
        state_ = tokens_ ? State::anyone : State::unready;
        return;
    }
    if (!credentials_ && certificate_.empty()) {
        state_ = State::missing;
        return;
    }
    const fsm::Token* const sent = credentials_ ? find(*credentials_) : nullptr;
    const auto [token, store] = find_in_stores(*access_, [&](const fsm::TokenTable& table) {
        return !credentials_     ? table.find_by_certificate(certificate_)
               : sent != nullptr ? table.find(sent->id)
                                 : nullptr;
    });
    token_ = token != nullptr && token->kind != fsm::Token::Kind::login ? token : nullptr;
    state_ = token_ != nullptr ? State::known : State::unknown;
    if (token_ != nullptr && store != nullptr) {
        home_ = store->view->id;
        tokens_ = store->tokens;
    }
}

void Caller::find_store() {
    const auto& stores = access_->stores;
    const bool may_choose = is_cluster_administrator();
    auto found = stores.end();
    if (is_tenant()) {
        found = std::ranges::find(stores, home_, [](const auto& each) { return each->view->id; });
    } else if (chosen_ && may_choose) {
        found = std::ranges::lower_bound(stores, *chosen_, {}, &VisibleStore::name);
        found = found != stores.end() && (*found)->name == *chosen_ ? found : stores.end();
    }
    std::shared_ptr<const VisibleStore> store = found == stores.end() ? nullptr : *found;
    const bool is_other =
        chosen_ && *chosen_ != (store ? std::string_view(store->name) : fsm::default_store_name);
    if (is_other && may_choose) {
        state_ = State::no_store;
    } else if (std::exchange(has_store_, true) &&
               store_id() != (store ? store->view->id : fsm::default_store_id)) {
        state_ = State::replaced;
    } else {
        state_ = is_other ? State::other_store : state_;
        store_ = std::move(store);
    }
}

const fsm::Token* Caller::find(std::string_view secret) const {
    if (!access_ || !is_token_text(secret)) {
        return nullptr;
    }
    const std::string hash = token_hash(secret);
    const fsm::TokenId id = fsm::token_id_of(hash);
    const fsm::Token* const token = find_in_stores(*access_, [id](const fsm::TokenTable& table) {
                                        return table.find(id);
                                    }).first;
    const bool is_same = token != nullptr && token->hash.size() == hash.size() &&
                         CRYPTO_memcmp(token->hash.data(), hash.data(), hash.size()) == 0;
    return is_same ? token : nullptr;
}

fsm::StoreId Caller::home_of(fsm::TokenId id) const {
    const VisibleStore* const store = find_in_stores(*access_, [id](const fsm::TokenTable& table) {
                                          return table.find(id);
                                      }).second;
    return store != nullptr ? store->view->id : fsm::default_store_id;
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
        case State::no_store:
            return Problem{Cause::not_found,
                           "The store " + shown(chosen_.value_or("")) + " does not exist.",
                           Reason::no_such_store};
        case State::other_store:
            return Problem{Cause::forbidden, "Your token is only for its own store."};
        case State::replaced:
            return passing(Cause::unavailable, "The store has been replaced; connect again.");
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
    const User user = token != nullptr ? token->id : state_ == State::anyone ? address_key : 0;
    return is_visitor() ? user + store_id() : user;
}

const fsm::Token* Caller::find_login(std::string_view secret) const {
    const fsm::Token* const token = find(secret);
    return token != nullptr && token->kind == fsm::Token::Kind::login ? token : nullptr;
}

}  // namespace cairn::server
