#include "server/identity/key_set.h"

#include <algorithm>
#include <optional>
#include <tuple>
#include <utility>

#include <nlohmann/json.hpp>

namespace cairn::server {
namespace {

constexpr std::size_t signing_keys_max = 1000;
constexpr std::size_t rsa_modulus_bytes_min = 2048 / 8;  // RFC 7518, 3.3
constexpr std::size_t rsa_modulus_bytes_max = 8192 / 8 + 1;

bool is_for_signatures(const nlohmann::json& jwk) {
    const auto operations = jwk.find("key_ops");
    const auto is_verify = [](const nlohmann::json& one) { return one == "verify"; };
    return (!jwk.contains("use") || string_member(jwk, "use") == "sig") &&
           (operations == jwk.end() ||
            std::any_of(operations->begin(), operations->end(), is_verify));
}

// Returns only the members that make the public key, so that the library sees no others.
std::optional<nlohmann::json> public_numbers_of(const nlohmann::json& jwk) {
    const std::string type = string_member(jwk, "kty");
    if (type != "RSA" && type != "EC") {
        return std::nullopt;
    }
    nlohmann::json numbers = {{"kty", type}};
    for (const char* name : {type == "RSA" ? "n" : "x", type == "RSA" ? "e" : "y"}) {
        std::string text = string_member(jwk, name);
        text.erase(text.find_last_not_of('=') + 1);  // some issuers pad
        const std::size_t bytes = decode_jose_base64(text).value_or("").size();
        const std::size_t bytes_min = *name == 'n' ? rsa_modulus_bytes_min : 1;
        if (bytes < bytes_min || bytes > rsa_modulus_bytes_max) {
            return std::nullopt;
        }
        numbers[name] = text;
    }
    if (type == "EC") {
        numbers["crv"] = string_member(jwk, "crv");
    }
    return numbers;
}

// Returns null if the key isn't usable.
std::shared_ptr<const SigningKey> signing_key_of(const nlohmann::json& jwk,
                                                 const SigningKeys& known) {
    const std::optional<nlohmann::json> numbers = public_numbers_of(jwk);
    if (!numbers || !is_for_signatures(jwk)) {
        return nullptr;
    }
    SigningKey key{string_member(jwk, "kid"), numbers->value("crv", "RSA"),
                   string_member(jwk, "alg"), numbers->dump(), nullptr};
    for (const std::shared_ptr<const SigningKey>& old : known) {
        if (std::tie(old->id, old->algorithm, old->numbers) ==
            std::tie(key.id, key.algorithm, key.numbers)) {
            return old;
        }
    }
    key.has_signed = import_public_key(*numbers);
    return key.has_signed ? std::make_shared<const SigningKey>(std::move(key)) : nullptr;
}

}  // namespace

Expected<SigningKeys> parse_key_set(std::string_view text, const SigningKeys& known) {
    const nlohmann::json set = nlohmann::json::parse(text, nullptr, false);
    const auto listed = set.find("keys");
    if (listed == set.end() || !listed->is_array() || listed->size() > signing_keys_max) {
        return Error::invalid("expected a JWKS: a JSON object with a list of at most 1000 keys");
    }
    SigningKeys keys;
    for (const nlohmann::json& jwk : *listed) {
        if (std::shared_ptr<const SigningKey> key = signing_key_of(jwk, known)) {
            keys.push_back(std::move(key));
        }
    }
    return keys;
}

}  // namespace cairn::server
