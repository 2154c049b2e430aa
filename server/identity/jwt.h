// Reads a JWT, and checks everything but its signature. Pure functions, for any thread. An error is
// a sentence for the client.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include <nlohmann/json.hpp>

#include "fsm/access/claims.h"
#include "server/base/expected.h"
#include "server/identity/issuer_file.h"
#include "server/identity/issuers.h"

namespace cairn::server {

// Nothing in it is verified.
struct ParsedJwt {
    std::string_view text;  // the argument of parse_jwt()
    std::string algorithm;
    std::string_view key_type;  // which the algorithm needs: "RSA", or a curve such as "P-256"
    std::string key_id;         // empty: the header names no key
    nlohmann::json payload;     // an object
};

// Checks the form and the header.
Expected<ParsedJwt> parse_jwt(std::string_view text);

// Checks the claims, and returns the identity without its key. With a nonce, the JWT must be the
// ID token of a person who signs in.
Expected<VerifiedJwt> identity_in(const nlohmann::json& payload, const IssuerSettings& issuer,
                                  std::optional<std::string_view> nonce, std::int64_t now_utc_ns);

// Leaves out null, the lists and objects in a list, and an `email` that isn't verified.
Expected<fsm::Claims> flatten_claims(const nlohmann::json& payload);

// Returns an empty string unless `object` is an object with such a string.
std::string string_member(const nlohmann::json& object, const char* name);

// Returns nullopt unless the text is base64url without padding.
std::optional<std::string> decode_jose_base64(std::string_view text);

}  // namespace cairn::server
