// The calls about access tokens and the dashboard's sessions; see call.h. The state machine decides
// who may create, update and revoke tokens.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "cairn/server/v1/command.pb.h"
#include "server/base/duration.h"
#include "server/service/call.h"

namespace cairn::server {

struct NewToken {
    std::string secret;  // empty for a token that is bound to claims
    fsm::Token token;    // its deadline_ns is the time to live; 0: permanent
};

struct CreateToken {
    NewToken wanted;  // without its secret, hash and id
};

Result<Write> query_of(CreateToken& call, const Terms& terms);
Claim claim_of(const CreateToken& call);
Result<NewToken> result_of(const CreateToken& call, Write::Answer& answer, const Context& context);
int success_status(const NewToken& created);

struct RevokeToken {
    fsm::TokenId id = 0;
};

Result<Write> query_of(RevokeToken& call, const Terms& terms);
Claim claim_of(const RevokeToken& call);
// Returns the token as it was. From a leader of the last release, it has only its id.
Result<fsm::Token> result_of(const RevokeToken& call, Write::Answer& answer,
                             const Context& context);
void amend_claim(const RevokeToken& call, const fsm::Token& revoked, Claim& claim);

struct UpdateToken {
    v1::TokenUpdate update;
};

Result<Write> query_of(UpdateToken& call, const Terms& terms);
Claim claim_of(const UpdateToken& call);
Result<fsm::Token> result_of(const UpdateToken& call, Write::Answer& answer,
                             const Context& context);
void amend_claim(const UpdateToken& call, const fsm::Token& updated, Claim& claim);

// For a person whose identity the service has verified.
struct CreateSignIn {
    NewToken wanted;  // from match_identity(); the service adds the secret and the time to live
    fsm::StoreId store = fsm::default_store_id;
};

Result<Write> query_of(CreateSignIn& call, const Terms& terms);
Claim claim_of(const CreateSignIn& call);
Result<NewToken> result_of(const CreateSignIn& call, Write::Answer& answer, const Context& context);

// Its result also has the logins and sessions.
struct ListTokens {};

Result<ConfirmTokens> query_of(ListTokens& call, const Terms& terms);
Claim claim_of(const ListTokens& call);
Result<fsm::SharedTokens> result_of(const ListTokens& call, ConfirmTokens::Answer& answer,
                                    const Context& context);

inline constexpr std::int64_t session_ttl_ns = 900 * ns_per_s;
inline constexpr std::int64_t login_ttl_ns = 12 * 3600 * ns_per_s;
static_assert(session_ttl_ns < login_ttl_ns, "a login renews its sessions");

struct SignedIn {
    NewToken session;               // has the rights of the token that signed in
    std::optional<NewToken> login;  // can only create sessions; none if the call had one
    std::string store = {};         // of the token
    fsm::TokenId owner = 0;         // the token, user or identity that has signed in
};

// Creates a session for the caller's token or, if it sent none, for a login.
struct SignIn {
    std::string login_secret;                    // may be anything
    SignedIn created = {};                       // filled in by the service
    fsm::StoreId store = fsm::default_store_id;  // likewise
};

Result<Write> query_of(SignIn& call, const Terms& terms);
Claim claim_of(const SignIn& call);
Result<SignedIn> result_of(const SignIn& call, Write::Answer& answer, const Context& context);
int success_status(const SignedIn& created);

// Ends a login with its sessions.
struct SignOut {
    std::string login_secret;
    fsm::StoreId store = fsm::default_store_id;  // filled in by the service
};

struct SignedOut {};

Result<Write> query_of(SignOut& call, const Terms& terms);
Claim claim_of(const SignOut& call);
Result<SignedOut> result_of(const SignOut& call, Write::Answer& answer, const Context& context);
int success_status(const SignedOut& ended);

}  // namespace cairn::server
