// The public keys of a JWKS (RFC 7517). Immutable, for any thread.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/base/expected.h"
#include "server/identity/jose.h"
#include "server/identity/jwt.h"

namespace cairn::server {

struct SigningKey {
    bool fits(const ParsedJwt& jwt) const {
        return type == jwt.key_type && (algorithm.empty() || algorithm == jwt.algorithm);
    }

    std::string id;
    std::string type;       // as ParsedJwt::key_type
    std::string algorithm;  // empty: any that fits the type
    std::string numbers;    // the public key as JSON
    SignatureCheck has_signed;
};

using SigningKeys = std::vector<std::shared_ptr<const SigningKey>>;

// Skips keys that are for encryption, of an unknown type, invalid or weak, so the result can be
// empty. A key that is in `known` keeps its object.
Expected<SigningKeys> parse_key_set(std::string_view text, const SigningKeys& known);

}  // namespace cairn::server
