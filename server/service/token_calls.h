// The calls about access tokens and the dashboard's sessions; see call.h. The state machine decides
// who may create and revoke tokens.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "server/base/duration.h"
#include "server/service/call.h"

namespace cairn::server {

struct NewToken {
    std::string secret;
    fsm::Token token;  // its deadline_ns is the time to live; 0: permanent
};

struct CreateToken {
    NewToken wanted;  // its name, grants, certificate and time to live; the service adds the rest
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
Result<fsm::TokenId> result_of(const RevokeToken& call, Write::Answer& answer,
                               const Context& context);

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
