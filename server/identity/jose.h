// What Cairn needs from a JOSE library: cjose, or jwt-cpp in a build without it. For any thread.
#pragma once

#include <functional>
#include <string_view>

#include <nlohmann/json.hpp>

namespace cairn::server {

// Whether the key signed a JWT. The caller has checked that `algorithm` is that of the JWT's
// header, and fits the key.
using SignatureCheck = std::function<bool(std::string_view jwt, std::string_view algorithm)>;

// `jwk` has the strings kty, n and e, or kty, crv, x and y. Returns an empty function if they
// aren't a valid key.
SignatureCheck import_public_key(const nlohmann::json& jwk);

}  // namespace cairn::server
