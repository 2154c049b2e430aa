// Outside identities: which tokens apply to them, what they are called, and how people sign in.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "fsm/access/tokens.h"
#include "server/identity/issuers.h"
#include "server/service/problem.h"
#include "server/store/views.h"

namespace cairn::server {

// Takes the place of an issuer's name for a cluster administrator that writes in another store.
inline constexpr std::string_view cluster_authors = "cluster";

// The rest is for any thread.

// Returns "ORIGIN:NAME" as a valid name of a token. If it has to change `name` for that, it adds a
// hash, so that two names never give the same result.
std::string author_from(std::string_view origin, std::string_view name);

// Returns the problem of a new token's or user's name that looks like such an author. `issuers` may
// be null.
std::optional<Problem> lookalike_problem(std::string_view name, const Issuers* issuers);

struct MatchedIdentity {
    std::shared_ptr<const fsm::Token> token;
    const VisibleStore* home = nullptr;  // in the AccessState
};

// An identity has the tokens of the chosen store, unless it administers or backs up the
// cluster. Without a choice, only `default` is searched, or the administrators of another store
// could attract other teams' writes.
Result<MatchedIdentity> match_identity(const AccessState& access,
                                       const std::optional<std::string>& chosen,
                                       const VerifiedJwt& jwt);

// For a verdict that isn't `accepted`.
Problem problem_of(const JwtVerdict& verdict);

}  // namespace cairn::server
