// The issuers of --issuers: their keys, and the identities that their JWTs prove.
//
// One object for the process. All functions are for any thread, and none waits for the network.
// Each issuer has threads that fetch keys and redeem codes.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/access/claims.h"
#include "server/base/token_text.h"  // IWYU pragma: export

namespace cairn::server {

// Immutable.
struct VerifiedJwt {
    // False once it has expired, or its key or issuer is no longer trusted.
    bool is_valid(std::int64_t now_utc_ns) const {
        return now_utc_ns < expires_utc_ns && !key.expired();
    }

    std::string issuer;   // the name of its table in the file
    std::string subject;  // "sub"
    std::string name;     // its name-claim; by default a verified email, or else the subject
    fsm::Claims claims;   // `email` only if it is verified
    std::int64_t expires_utc_ns = 0;
    std::weak_ptr<const void> key;
};

struct JwtVerdict {
    enum class Kind : std::uint8_t {
        accepted,
        refused,      // 401
        unavailable,  // 503: this node has no usable keys, or can't reach the issuer
        fetching,     // verify it again once `is_fetched`
    };

    Kind kind = Kind::refused;
    std::shared_ptr<const VerifiedJwt> jwt = {};
    // Unless it is accepted: a sentence that names the failed check. It never has the JWT.
    std::string detail = {};
    std::shared_ptr<const std::atomic<bool>> is_fetched = {};
};

// The end of the code flow with PKCE. Its strings are unchecked input.
struct CodeRequest {
    std::string issuer;
    std::string code;
    std::string code_verifier;
    std::string redirect_uri;
    std::string nonce;
    std::uint64_t address_key = 0;  // the node sets it, so that clients take turns
};

// Its owner polls it, so that the issuers' thread never refers to a gateway.
struct Redemption {
    std::atomic<bool> is_done = false;
    JwtVerdict verdict;  // of the ID token, once it is done; never `fetching`
};

// What everybody may know about an issuer.
struct IssuerInfo {
    std::string name;
    std::string url;
    std::string audience;
    std::string client_id;               // empty: people can't sign in
    std::string authorization_endpoint;  // empty until the issuer's document is known
    std::vector<std::string> scopes;
};

class Issuers {
 public:
    virtual ~Issuers() = default;

    // Returns null unless verify() has accepted it lately, and it is still valid. It is quick.
    virtual std::shared_ptr<const VerifiedJwt> find_verified(std::string_view jwt) const = 0;
    // Checks a signature, so don't call it on an event loop.
    virtual JwtVerdict verify(std::string_view jwt) = 0;
    // If too many wait, the result is done at once, and `unavailable`.
    virtual std::shared_ptr<const Redemption> redeem(CodeRequest request) = 0;
    // Whether an accepted JWT has become invalid since the last call.
    virtual bool take_lapse() = 0;

    // In the order of their names.
    virtual std::vector<IssuerInfo> list() const = 0;
    // Returns why a token can't be bound to these claims, as a sentence: the issuer is unknown, or
    // strangers share it and no claim identifies the owner.
    virtual std::optional<std::string> binding_fault(std::string_view issuer,
                                                     const fsm::Claims& claims) const = 0;
};

}  // namespace cairn::server
