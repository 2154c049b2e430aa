#include "server/service/caller.h"

#include <algorithm>
#include <mutex>
#include <tuple>
#include <unordered_set>
#include <utility>

#include <openssl/crypto.h>
#include <spdlog/spdlog.h>

#include "server/base/clock.h"
#include "server/base/printable.h"
#include "server/base/token_text.h"
#include "server/service/identities.h"

namespace cairn::server {

namespace {

// The first result of `find` in the tokens of any store, and that store.
template <class Find>
std::pair<const fsm::Token*, const VisibleStore*> find_in_stores(const AccessState& access,
                                                                 const Find& find) {
    for (const std::shared_ptr<const VisibleStore>& store : access.stores) {
        if (const fsm::Token* const token = store->tokens ? find(*store->tokens) : nullptr) {
            return {token, store.get()};
        }
    }
    return {};
}

bool lacks_tokens(const AccessState& access) {
    return std::ranges::any_of(access.stores, [](const auto& store) { return !store->tokens; });
}

// Each connection calls this at most once. Like the log, its memory is for the whole process.
void log_first_use(const std::string& common_name, const std::string& origin) {
    constexpr std::size_t remembered_max = 50'000;
    static std::mutex mutex;
    static std::unordered_set<std::size_t> remembered;
    {
        const std::size_t hash = std::hash<std::string>()(origin + '\n' + common_name);
        const std::lock_guard lock(mutex);
        if (remembered.contains(hash)) {
            return;
        }
        if (remembered.size() == remembered_max) {
            remembered.clear();  // a repeated line is better than a missing one
        }
        remembered.insert(hash);
    }
    spdlog::info("accepted a certificate as the user {}: {}",
                 in_quotes(common_name, fsm::token_certificate_bytes_max), origin);
}

}  // namespace

void Caller::identify(std::optional<std::string_view> credentials, const TokenView& tokens,
                      const Issuers* issuers) {
    if (credentials != credentials_ || (is_jwt_ && !has_valid_jwt())) {
        credentials_ = credentials;
        issuers_ = issuers;
        is_jwt_ = issuers != nullptr && credentials && is_jwt_text(*credentials);
        jwt_ = nullptr;
        jwt_problem_ = nullptr;
    } else if (tokens.version() == version_ && !has_wrong_store()) {
        return;
    }
    has_store_ = false;
    look_up(tokens, false);
}

void Caller::set_verdict(std::string_view jwt, const JwtVerdict& verdict, const TokenView& tokens) {
    if (credentials_ == jwt) {
        jwt_ = verdict.jwt;
        jwt_problem_ = jwt_ ? nullptr : std::make_shared<const Problem>(problem_of(verdict));
        look_up(tokens, false);
    }
}

bool Caller::has_known_issuer(const fsm::Token& token) const {
    return !token.bound || (issuers_ != nullptr &&
                            std::ranges::count(issuers_->list(), token.bound->front()->issuer,
                                               &IssuerInfo::name) > 0);
}

bool Caller::has_valid_jwt() const {
    return jwt_ && jwt_->is_valid(system_clock().utc_ns());
}

void Caller::look_up(const TokenView& tokens, bool has_same_credentials) {
    version_ = tokens.version();
    // It keeps home_ and token_ valid until they are replaced.
    const std::shared_ptr<const AccessState> before = std::exchange(access_, tokens.state());
    // A new token makes every stream refresh its caller, and searching all stores takes too long.
    const std::shared_ptr<const VisibleStore> home =
        has_same_credentials && home_ != nullptr ? access_->find(home_->name) : nullptr;
    if (home && home->tokens == home_->tokens &&
        (is_jwt_ ? has_valid_jwt() : has_known_issuer(*token_)) &&
        (credentials_ || access_->certificates == before->certificates) &&
        access_->cluster_tokens && access_->cluster_tokens->requires_credentials()) {
        home_ = home.get();
        state_ = State::known;
    } else {
        authenticate();
    }
    if (is_admitted()) {
        find_store();
    }
    if (!has_store_) {
        store_ = access_->find(fsm::default_store_name);
    }
}

void Caller::authenticate() {
    token_ = nullptr;
    home_ = nullptr;
    identity_ = nullptr;
    if (const fsm::SharedTokens& tokens = access_->cluster_tokens;
        !tokens || !tokens->requires_credentials()) {
        state_ = tokens ? State::anyone : State::unready;
        return;
    }
    if (!credentials_ && certificate_.empty()) {
        state_ = State::missing;
        return;
    }
    if (!credentials_) {
        authenticate_by_certificate();
    } else if (is_jwt_) {
        authenticate_by_jwt();
    } else if (const fsm::Token* const sent = find(*credentials_);
               sent != nullptr && sent->kind != fsm::Token::Kind::login &&
               has_known_issuer(*sent)) {
        token_ = sent;
        home_ = &home_of(*sent);
    }
    state_ = token_ != nullptr ? State::known : State::unknown;
}

void Caller::authenticate_by_certificate() {
    std::tie(token_, home_) = find_in_stores(*access_, [this](const fsm::TokenTable& table) {
        return table.find_by_certificate(certificate_);
    });
    // Until the names are complete, a store whose tokens this node lacks may have bound this one.
    const fsm::BoundCertificates& bound = *access_->certificates;
    if (token_ == nullptr && !is_forwarded_ && !bound.has(certificate_) &&
        (bound.is_complete || !lacks_tokens(*access_))) {
        const VisibleStore* const store = access_->find(fsm::default_store_name).get();
        token_ = store->tokens->find_user(certificate_);
        home_ = token_ != nullptr ? store : nullptr;
        if (token_ != nullptr && unlogged_origin_ && !unlogged_origin_->empty()) {
            log_first_use(certificate_, std::exchange(*unlogged_origin_, {}));
        }
    }
}

void Caller::authenticate_by_jwt() {
    if (jwt_ && !has_valid_jwt()) {
        jwt_ = nullptr;
        jwt_problem_ = std::make_shared<const Problem>(Problem{
            Reason::invalid_token, "The JWT has expired, or its key is no longer trusted."});
    }
    if (!jwt_ && !jwt_problem_) {
        jwt_ = issuers_->find_verified(unverified_jwt());
    }
    if (!jwt_) {
        return;
    }
    Result<MatchedIdentity> matched = match_identity(*access_, chosen_, *jwt_);
    jwt_problem_ = matched ? nullptr : std::make_shared<const Problem>(matched.error());
    if (matched) {
        identity_ = std::move(matched->token);
        token_ = identity_.get();
        home_ = matched->home;
    }
}

bool Caller::has_sent_sign_in_token() const {
    return credentials_ &&
           (is_password_token_text(*credentials_) || is_etcd_token_text(*credentials_));
}

void Caller::find_store() {
    const std::string_view own = home_ != nullptr ? home_->name : fsm::default_store_name;
    std::shared_ptr<const VisibleStore> store =
        access_->find(chosen_ && may_back_up_all_stores() ? *chosen_ : own);
    if (!store) {
        state_ = State::no_store;
    } else if (std::exchange(has_store_, true) && store_id() != store->view->id) {
        state_ = State::replaced;
    } else {
        state_ = chosen_ && *chosen_ != store->name ? State::other_store : state_;
        store_ = std::move(store);
    }
}

bool Caller::is_void(std::string_view secret) const {
    const auto has_revoked = [id = fsm::token_id_of(token_hash(secret))](const auto& store) {
        return store->tokens && store->tokens->is_revoked(id);
    };
    return !is_token_text(secret) || std::ranges::any_of(access_->stores, has_revoked);
}

bool Caller::may_be_in_unknown_store(std::string_view secret) const {
    return lacks_tokens(*access_) && !is_void(secret);
}

bool Caller::is_undecided() const {
    return state_ == State::unready ||
           (state_ == State::unknown && lacks_tokens(*access_) && !has_void_token());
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
    const bool is_same = token != nullptr && !token->is_bound() &&
                         token->hash.size() == hash.size() &&
                         CRYPTO_memcmp(token->hash.data(), hash.data(), hash.size()) == 0;
    return is_same ? token : nullptr;
}

const VisibleStore& Caller::home_of(const fsm::Token& token) const {
    if (&token == identity_.get()) {
        return *home_;
    }
    // Users of two stores can have the same id, if they came from one backup.
    const auto find_it = [&token](const fsm::TokenTable& table) {
        return table.find(token.id) == &token ? &token : nullptr;
    };
    return *find_in_stores(*access_, find_it).second;
}

std::optional<Problem> Caller::refusal() const {
    switch (state_) {
        case State::missing:
            return Problem{
                Reason::token_required,
                "This cluster requires a token; send it as Authorization: Bearer TOKEN."};
        case State::unknown:
            if (is_undecided()) {
                return unknown_store_tokens();
            }
            if (jwt_problem_) {
                return *jwt_problem_;
            }
            return credentials_
                       ? invalid_token()
                       : Problem{Reason::unknown_certificate,
                                 "No token is for the certificate " + shown(certificate_) +
                                     "; create one with cairn token create --certificate."};
        case State::unready:
            return passing(Reason::not_ready,
                           "This node doesn't know the access tokens yet; retry, or use another "
                           "node. If this lasts, /readyz says why.");
        case State::no_store:
            return Problem{Reason::no_such_store,
                           "The store " + shown(chosen_.value_or("")) + " does not exist."};
        case State::other_store:
            return Problem{Reason::not_permitted, "Your token is only for its own store."};
        case State::replaced:
            return passing(Reason::not_ready, "The store has been replaced; connect again.");
        case State::anyone:
        case State::known:
            break;
    }
    return std::nullopt;
}

const fsm::Token* Caller::owner() const {
    const fsm::Token* token = token_;
    while (token != nullptr && token->parent != 0) {
        token = home_->tokens->find(token->parent);
    }
    return token;
}

fsm::TokenId Caller::authority() const {
    if (!identity_) {
        return id();
    }
    const auto strength = [](const auto& token) {
        return std::pair(token->allows(fsm::Access::admin),
                         token->allows(fsm::Access::backup_all_stores));
    };
    return (*std::ranges::max_element(*identity_->bound, {}, strength))->id;
}

std::string Caller::author() const {
    // Until all nodes name a visitor alike, `undo --last` would miss the writes through the others.
    const bool is_named_apart = is_visitor() && store_->view->version >= fsm::identities_version;
    return token_ == nullptr                  ? ""
           : is_named_apart && !token_->bound ? author_from(cluster_authors, token_->name)
                                              : token_->name;
}

UserId Caller::user(std::uint64_t address_key) const {
    const fsm::Token* const token = owner();
    const UserId by_address = address_key != 0 ? address_key : 1;  // the key of ::1 is 0
    const UserId user = token != nullptr ? token->id : state_ == State::anyone ? by_address : 0;
    return is_visitor() ? user + store_id() : user;
}

const fsm::Token* Caller::find_login(std::string_view secret) const {
    const fsm::Token* const token = find(secret);
    return token != nullptr && token->kind == fsm::Token::Kind::login ? token : nullptr;
}

}  // namespace cairn::server
