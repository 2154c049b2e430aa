#include "server/identity/jwt.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include <boost/algorithm/string/predicate.hpp>

#include "raft/disk/file_system.h"
#include "server/base/base64.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"

namespace cairn::server {
namespace {

constexpr std::int64_t jwt_skew_ns = 60 * ns_per_s;
// Each element of a list repeats the name, so a short JWT could have megabytes of claims.
constexpr std::size_t flat_claims_bytes_max = std::size_t{256} << 10;
constexpr int claim_depth_max = 16;

struct JwtAlgorithm {
    std::string_view name;
    std::string_view key_type;
    std::size_t signature_bytes = 0;  // 0: it depends on the key
};

constexpr JwtAlgorithm jwt_algorithms[] = {
    {"RS256", "RSA"},       {"RS384", "RSA"},       {"RS512", "RSA"},
    {"PS256", "RSA"},       {"PS384", "RSA"},       {"PS512", "RSA"},
    {"ES256", "P-256", 64}, {"ES384", "P-384", 96}, {"ES512", "P-521", 132},
};

nlohmann::json decode_jwt_part(std::string_view part) {
    return nlohmann::json::parse(decode_jose_base64(part).value_or(""), nullptr, false);
}

// Issuers sign other kinds of JWT with the same keys, such as logout tokens (RFC 8725, 3.11).
Expected<> check_jwt_kind(const nlohmann::json& header, const nlohmann::json& payload) {
    if (header.contains("crit")) {
        return Error::invalid("The JWT's header has crit, and Cairn supports no extensions.");
    }
    const std::string type = string_member(header, "typ");
    const auto is_type = [&](const std::string& name) {
        return boost::iequals(type, name) || boost::iequals(type, "application/" + name);
    };
    if (header.contains("typ") && !is_type("jwt") && !is_type("at+jwt") && !is_type("jose")) {
        return Error::invalid("The JWT's type (typ) is " + in_quotes(type) +
                              "; send an ID token or an access token.");
    }
    if (payload.contains("events")) {
        return Error::invalid(
            "The JWT has the claim events, like a logout token; send an ID token or an access "
            "token.");
    }
    return {};
}

// Returns nullopt unless the claim is a number.
std::optional<std::int64_t> jwt_time_ns(const nlohmann::json& payload, const char* name) {
    const auto found = payload.find(name);
    if (found == payload.end() || !found->is_number()) {
        return std::nullopt;
    }
    // Later times don't fit into 64 bits.
    const double seconds = std::clamp(found->get<double>(), 0.0, 9e9);
    return std::llround(seconds * 1000) * ns_per_ms;
}

Expected<> check_jwt_times(const nlohmann::json& payload, std::int64_t now_utc_ns) {
    const std::optional<std::int64_t> expires_ns = jwt_time_ns(payload, "exp");
    if (!expires_ns) {
        return Error::invalid("The JWT has no expiry time (exp).");
    }
    if (*expires_ns <= now_utc_ns) {
        return Error::invalid("The JWT expired at " + rfc3339_text(*expires_ns) + " (exp).");
    }
    for (const std::string name : {"nbf", "iat"}) {
        const std::optional<std::int64_t> from_ns = jwt_time_ns(payload, name.c_str());
        if (!from_ns && payload.contains(name)) {
            return Error::invalid("The JWT's claim " + name + " isn't a number.");
        }
        if (from_ns > now_utc_ns + jwt_skew_ns) {
            return Error::invalid("The JWT isn't valid before " + rfc3339_text(*from_ns) + " (" +
                                  name + "); check the clocks.");
        }
    }
    return {};
}

Expected<> check_jwt_audience(const nlohmann::json& payload, const std::string& audience) {
    const auto is_ours = [&](const nlohmann::json& one) {
        return one.is_string() && one.get_ref<const std::string&>() == audience;
    };
    const auto found = payload.find("aud");
    if (found == payload.end() ||
        !(found->is_array() ? std::any_of(found->begin(), found->end(), is_ours)
                            : is_ours(*found))) {
        return Error::invalid("The JWT's audience (aud) must include " + in_quotes(audience) + ".");
    }
    return {};
}

Expected<> check_id_token(const nlohmann::json& payload, const std::string& client_id,
                          std::string_view nonce) {
    if (nonce.empty() || string_member(payload, "nonce") != nonce) {
        return Error::invalid("The ID token's nonce isn't that of this sign-in.");
    }
    if (payload.contains("azp") && string_member(payload, "azp") != client_id) {
        return Error::invalid("The ID token was issued to another client (azp).");
    }
    return {};
}

// RFC 6901.
std::string claim_pointer_step(std::string_view key) {
    std::string step = "/";
    for (const char c : key) {
        step += c == '~' ? "~0" : c == '/' ? "~1" : std::string(1, c);
    }
    return step;
}

struct ClaimFlattener {
    // Both return false if a limit is exceeded.
    bool add_members(const nlohmann::json& object, const std::string& pointer, int depth) {
        for (const auto& [key, value] : object.items()) {
            const std::string path = pointer + claim_pointer_step(key);
            const std::string& name = depth == 0 && !key.starts_with('/') ? key : path;
            const auto add = [&](const nlohmann::json& one) { return add_value(name, one); };
            const bool fits = value.is_object()
                                  ? depth < claim_depth_max && add_members(value, path, depth + 1)
                              : value.is_array() ? std::all_of(value.begin(), value.end(), add)
                                                 : add(value);
            if (!fits) {
                return false;
            }
        }
        return true;
    }

    bool add_value(const std::string& name, const nlohmann::json& value) {
        if (value.is_null() || value.is_structured()) {
            return true;
        }
        std::string text = value.is_string() ? value.get<std::string>() : value.dump();
        bytes += name.size() + text.size();
        claims.emplace(name, std::move(text));
        return bytes <= flat_claims_bytes_max;
    }

    fsm::Claims claims;
    std::size_t bytes = 0;
};

// Returns an empty string unless the claim has exactly one value.
std::string only_value_of(const fsm::Claims& claims, const std::string& name) {
    const auto first = claims.lower_bound({name, ""});
    const auto has_name = [&](auto claim) { return claim != claims.end() && claim->first == name; };
    return has_name(first) && !has_name(std::next(first)) ? first->second : "";
}

bool has_form_of_email(std::string_view name) {
    return name.contains('@') && !name.contains(':');
}

// A subject never gets a name that the naming claim could give to somebody else.
std::string name_of_identity(const fsm::Claims& claims, const std::string& subject,
                             const std::string& name_claim) {
    const std::string mark = "sub:";
    const bool is_by_email = name_claim.empty();
    std::string name = only_value_of(claims, is_by_email ? "email" : name_claim);
    if (is_by_email ? has_form_of_email(name) : !name.empty() && !name.starts_with(mark)) {
        return name;
    }
    const bool is_distinct =
        is_by_email && !has_form_of_email(subject) && !subject.starts_with(mark);
    return is_distinct ? subject : mark + subject;
}

}  // namespace

std::string string_member(const nlohmann::json& object, const char* name) {
    const auto found = object.find(name);
    return found != object.end() && found->is_string() ? found->get<std::string>() : "";
}

std::optional<std::string> decode_jose_base64(std::string_view text) {
    if (text.find_first_of("+/=") != std::string_view::npos) {
        return std::nullopt;
    }
    std::string standard(text);
    std::ranges::replace(standard, '-', '+');
    std::ranges::replace(standard, '_', '/');
    standard.append((4 - text.size() % 4) % 4, '=');
    std::string bytes;
    return decode_base64(standard, bytes) ? std::optional(std::move(bytes)) : std::nullopt;
}

Expected<ParsedJwt> parse_jwt(std::string_view text) {
    if (text.size() > jwt_bytes_max) {
        return Error::invalid("The JWT is longer than " + std::to_string(jwt_bytes_max) +
                              " bytes.");
    }
    Error malformed = Error::invalid("The JWT is malformed.");
    if (std::ranges::count(text, '.') != 2) {
        return malformed;
    }
    const std::size_t first_dot = text.find('.');
    const std::size_t last_dot = text.rfind('.');
    const nlohmann::json header = decode_jwt_part(text.substr(0, first_dot));
    nlohmann::json payload = decode_jwt_part(text.substr(first_dot + 1, last_dot - first_dot - 1));
    if (!header.is_object() || !payload.is_object()) {
        return malformed;
    }
    const std::string name = string_member(header, "alg");
    const auto* algorithm = std::ranges::find(jwt_algorithms, name, &JwtAlgorithm::name);
    if (algorithm == std::end(jwt_algorithms)) {
        return Error::invalid("The JWT's algorithm (alg) is " + in_quotes(name) +
                              "; Cairn accepts RS, PS and ES with 256, 384 or 512.");
    }
    RAFT_RETURN_IF_FAILED(check_jwt_kind(header, payload));
    const std::size_t bytes = decode_jose_base64(text.substr(last_dot + 1)).value_or("").size();
    if (bytes == 0 || (algorithm->signature_bytes != 0 && bytes != algorithm->signature_bytes)) {
        return Error::invalid("The JWT's signature is malformed.");
    }
    return ParsedJwt{text, name, algorithm->key_type, string_member(header, "kid"),
                     std::move(payload)};
}

Expected<fsm::Claims> flatten_claims(const nlohmann::json& payload) {
    ClaimFlattener flat;
    if (!flat.add_members(payload, "", 0)) {
        return Error::invalid("The JWT's claims are too large, or nested too deeply.");
    }
    // Some issuers send the string "true".
    if (only_value_of(flat.claims, "email_verified") != "true") {
        std::erase_if(flat.claims, [](const fsm::Claim& claim) { return claim.first == "email"; });
    }
    return std::move(flat.claims);
}

Expected<VerifiedJwt> identity_in(const nlohmann::json& payload, const IssuerSettings& issuer,
                                  std::optional<std::string_view> nonce, std::int64_t now_utc_ns) {
    if (string_member(payload, "iss") != issuer.url) {
        return Error::invalid("The JWT's issuer (iss) must be " + in_quotes(issuer.url) + ".");
    }
    RAFT_RETURN_IF_FAILED(check_jwt_audience(payload, nonce ? issuer.client_id : issuer.audience));
    RAFT_RETURN_IF_FAILED(check_jwt_times(payload, now_utc_ns));
    if (nonce) {
        RAFT_RETURN_IF_FAILED(check_id_token(payload, issuer.client_id, *nonce));
    }
    const std::string subject = string_member(payload, "sub");
    if (subject.empty()) {
        return Error::invalid("The JWT has no subject (sub).");
    }
    Expected<fsm::Claims> claims = flatten_claims(payload);
    if (!claims) {
        return claims.error();
    }
    return VerifiedJwt{.issuer = issuer.name,
                       .subject = subject,
                       .name = name_of_identity(*claims, subject, issuer.name_claim),
                       .claims = std::move(*claims),
                       .expires_utc_ns = *jwt_time_ns(payload, "exp"),
                       .key = {}};
}

}  // namespace cairn::server
