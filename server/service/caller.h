// Who sends a request, according to the tokens as this node knows them.
//
// For the gateway thread. Its rights can change at any refresh().
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "fsm/access/tokens.h"
#include "server/identity/issuers.h"
#include "server/service/problem.h"
#include "server/store/backend.h"

namespace cairn::server {

class Caller {
 public:
    enum class State : std::uint8_t {
        anyone,       // authentication is off
        known,        // has a valid token
        missing,      // sent no token
        unknown,      // sent one, or a certificate, that this node doesn't know
        unready,      // this node doesn't know the tokens yet
        no_store,     // has chosen a store that this node doesn't know
        other_store,  // has chosen one that its token isn't for
        replaced,     // its store has been replaced since identify()
    };

    // Takes the token that a request was sent with, which may be anything. Costs next to nothing if
    // it is the same as the last one. `issuers` may be null, and otherwise outlives the caller's
    // use.
    void identify(std::optional<std::string_view> credentials, const TokenView& tokens,
                  const Issuers* issuers);
    // Whether it has sent a JWT that Service::verify_jwt() has yet to check. Until then it is
    // unknown.
    bool needs_verification() const {
        return state_ == State::unknown && is_jwt_ && !jwt_ && !jwt_problem_;
    }
    std::string unverified_jwt() const { return credentials_.value_or(""); }
    // It has no effect if the caller has sent other credentials meanwhile.
    void set_verdict(std::string_view jwt, const JwtVerdict& verdict, const TokenView& tokens);
    // The name of the store that the next identify() chooses, which may be anything.
    void choose_store(std::optional<std::string_view> name) {
        if (name != chosen_) {
            chosen_ = name;
            version_ = 0;
        }
    }
    // The common name of the verified certificate of its connection. It counts for requests that
    // are sent without a token. Call it before identify().
    void set_certificate(std::string_view common_name) {
        if (common_name != certificate_) {
            certificate_ = common_name;
            version_ = 0;
        }
    }
    // The issuer and serial number of that certificate, or empty. They are logged when the process
    // first accepts the certificate as a user.
    void set_certificate_origin(std::string origin) {
        unlogged_origin_ =
            origin.empty() ? nullptr : std::make_shared<std::string>(std::move(origin));
    }
    // Whether the request of the next identify() says that a proxy has forwarded it. Then the
    // certificate is the proxy's, and names no user.
    void set_forwarded(bool is_forwarded) {
        if (std::exchange(is_forwarded_, is_forwarded) != is_forwarded) {
            version_ = 0;
        }
    }
    // Looks its token up again if the tokens have changed. It never moves to another store.
    void refresh(const TokenView& tokens) {
        // Another copy of this caller may have had its JWT verified.
        if (tokens.version() != version_ || needs_verification()) {
            look_up(tokens, version_ != 0);
        }
    }

    bool is_same_as(const Caller& other) const {
        return credentials_ == other.credentials_ && certificate_ == other.certificate_ &&
               is_forwarded_ == other.is_forwarded_ && chosen_ == other.chosen_ &&
               store_id() == other.store_id();
    }
    State state() const { return state_; }
    bool has_sent_token() const { return credentials_.has_value(); }
    // False on a node without issuers.
    bool has_sent_jwt() const { return is_jwt_; }
    bool has_invalid_jwt() const { return state_ == State::unknown && is_jwt_ && !jwt_; }
    // Whether it has sent a token that came from a password, here or in etcd. If that isn't valid,
    // the client has to sign in again.
    bool has_sent_sign_in_token() const;
    // Null unless it is a user, or has a token of one. Valid like token().
    const fsm::User* as_user() const { return token_ != nullptr ? token_->user.get() : nullptr; }
    bool is_admitted() const { return state_ <= State::known; }
    // Whether the caller's token, store or root role may be newer than this node's state.
    bool needs_confirmation() const {
        return state_ == State::unknown || state_ == State::no_store ||
               (state_ == State::other_store && as_user() != nullptr && !is_tenant());
    }
    // This node can't tell whether it is admitted, because it lacks the tokens of some store.
    bool is_undecided() const;
    // Whether a store whose tokens this node lacks could have this token or login.
    bool may_be_in_unknown_store(std::string_view secret) const;
    // Its token is wrong, however far this node is behind.
    bool has_void_token() const {
        return state_ == State::unknown && credentials_ &&
               (is_jwt_ ? !jwt_ : is_void(*credentials_));
    }
    bool has_wrong_store() const { return state_ >= State::no_store; }
    bool is_cluster_administrator() const { return !is_tenant() && allows(fsm::Access::admin); }
    bool may_back_up_all_stores() const {
        return !is_tenant() && allows(fsm::Access::backup_all_stores);
    }
    // Its token is of another store than the default one.
    bool is_tenant() const { return home_ != nullptr && home_->view->id != fsm::default_store_id; }
    // It administers or backs up the cluster, and has chosen another store than the default one.
    bool is_visitor() const { return store_id() != fsm::default_store_id && !is_tenant(); }

    // For Request::administrator.
    std::optional<fsm::TokenId> administrator() const {
        return is_visitor() ? std::optional(authority()) : std::nullopt;
    }

    fsm::StoreId store_id() const { return store_ ? store_->view->id : fsm::default_store_id; }
    const std::optional<std::string>& chosen_store() const { return chosen_; }
    // For logs, which leave out `default`.
    std::string_view store_name() const {
        return store_id() == fsm::default_store_id ? std::string_view() : store_->name;
    }

    // The next three need an identify() or refresh() first.

    // A caller that was never admitted to a store gets its responses from `default`.
    const VisibleStore& store() const { return *store_; }
    const AccessState& access() const { return *access_; }
    // The store that has this token or login, which must be from token(), owner() or find_login().
    const VisibleStore& home_of(const fsm::Token& token) const;

    // Why it isn't admitted; none if it is.
    std::optional<Problem> refusal() const;
    bool allows(const fsm::NameUse& use) const {
        return state_ == State::anyone || (state_ == State::known && token_->allows(use));
    }
    // Whether the caller has this access to all names.
    bool allows(fsm::Access access) const { return allows(fsm::NameUse::of_prefix(access, {})); }

    // The tokens that these return are valid until the next identify() or refresh().

    // Null unless its token is valid.
    const fsm::Token* token() const { return token_; }
    fsm::TokenId id() const { return token_ == nullptr ? 0 : token_->id; }
    // Null unless token() comes from a JWT, and so is in no table.
    const std::shared_ptr<const fsm::Token>& identity() const { return identity_; }
    const VerifiedJwt* jwt() const { return identity_ ? jwt_.get() : nullptr; }
    // The token by which the node checks an administrator's rights again. For a JWT, that is the
    // strongest one that applies to it.
    fsm::TokenId authority() const;
    // The name that its writes have in the history; empty without a token.
    std::string author() const;
    // The token or user that has signed in for token(); otherwise token().
    const fsm::Token* owner() const;
    // For whom it takes the node's limited resources: owner(), or without tokens the client's
    // address. All that lack a valid token are one user. A visitor adds the id of the store, so
    // that its load there spares the others.
    UserId user(std::uint64_t address_key) const;
    // The login with this secret, or null: see SignIn.
    const fsm::Token* find_login(std::string_view secret) const;

 private:
    void look_up(const TokenView& tokens, bool has_same_credentials);
    void authenticate();
    void authenticate_by_certificate();
    void authenticate_by_jwt();
    bool has_valid_jwt() const;
    // False for a sign-in whose issuer the operator has removed.
    bool has_known_issuer(const fsm::Token& token) const;
    void find_store();
    // It is malformed or revoked.
    bool is_void(std::string_view secret) const;
    const fsm::Token* find(std::string_view secret) const;

    State state_ = State::unready;
    std::uint64_t version_ = 0;  // TokenView::version()
    std::shared_ptr<const AccessState> access_;
    std::optional<std::string> chosen_;
    std::shared_ptr<const VisibleStore> store_;
    bool has_store_ = false;                        // store_ was found since identify(), and stays
    const VisibleStore* home_ = nullptr;            // in access_; null without a valid token
    const fsm::Token* token_ = nullptr;             // in home_
    std::optional<std::string> credentials_;        // as sent
    std::string certificate_;                       // empty: none
    std::shared_ptr<std::string> unlogged_origin_;  // copies share it; null or empty: logged
    bool is_forwarded_ = false;
    bool is_jwt_ = false;
    const Issuers* issuers_ = nullptr;
    std::shared_ptr<const VerifiedJwt> jwt_;  // null until it is verified, and once it is invalid
    std::shared_ptr<const Problem> jwt_problem_;  // why the JWT gives no rights, if that is known
    std::shared_ptr<const fsm::Token> identity_;  // owns token_, if that comes from the JWT
};

}  // namespace cairn::server
