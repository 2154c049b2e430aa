// The rules for the fields of one token, and its message.
#include <algorithm>
#include <functional>
#include <span>

#include "cairn/server/v1/command.pb.h"
#include "fsm/access/tokens.h"
#include "fsm/text.h"

namespace cairn::fsm {

namespace {

constexpr std::uint32_t invalid_number = 255;  // of a kind or an access

bool is_valid_grant(const Grant& grant) {
    return grant.access >= Access::read && grant.access <= Access::backup_all_stores &&
           (takes_prefix(grant.access) || grant.prefix.empty()) &&
           (grant.access == Access::write || grant.max_bytes == 0) &&
           is_storable_prefix(grant.prefix);
}

bool has_valid_binding(const Token& token) {
    const bool is_identity = token.kind == Token::Kind::identity;
    if (token.issuer.empty()) {
        return !is_identity && token.claims.empty() && token.matches.empty();
    }
    const auto is_text = [](const Claim& claim) {
        return is_valid_utf8(claim.first) && is_valid_utf8(claim.second);
    };
    const bool fits_kind =
        is_identity ? token.claims.empty() && token.grants.empty() && token.deadline_ns > 0 &&
                          !token.matches.empty() && token.matches.size() <= identity_matches_max &&
                          std::ranges::adjacent_find(token.matches, std::greater_equal()) ==
                              token.matches.end()
                    : token.is_bound() && token.matches.empty() && !token.claims.empty() &&
                          token.claims.size() <= token_claims_max &&
                          claim_bytes(token.claims) <= token_claim_bytes_max &&
                          std::ranges::all_of(token.claims, is_text);
    return fits_kind && token.certificate.empty() && token.issuer.size() <= token_name_bytes_max &&
           valid_name(token.issuer);
}

}  // namespace

bool can_be_parent(Token::Kind parent, Token::Kind child) {
    using Kind = Token::Kind;
    return child == Kind::password ? parent == Kind::user
           : child == Kind::session
               ? parent == Kind::login
               : child == Kind::login && parent != Kind::login && parent != Kind::session;
}

bool is_valid_token(const Token& token) {
    const bool is_child = token.kind != Token::Kind::token && token.kind != Token::Kind::identity;
    const bool is_password = token.kind == Token::Kind::password;
    return token.hash.size() == token_hash_bytes && token.id == token_id_of(token.hash) &&
           token.kind <= Token::Kind::identity && token.kind != Token::Kind::user &&
           has_valid_binding(token) && is_child == (token.parent != 0) && !token.name.empty() &&
           token.name.size() <= token_name_bytes_max && valid_name(token.name) &&
           (token.kind != Token::Kind::token || !token.grants.empty()) &&
           token.grants.size() <= token_grants_max &&
           prefix_bytes(token.grants) <= token_prefix_bytes_max &&
           (is_password ? token.deadline_ns == 0 && is_bcrypt_salt(token.salt)
                        : token.deadline_ns >= (is_child ? 1 : 0) && token.salt.empty()) &&
           token.certificate.size() <= (is_child ? 0 : token_certificate_bytes_max) &&
           is_valid_utf8(token.certificate) && std::ranges::all_of(token.grants, is_valid_grant);
}

Version version_of_grants(const Token& token) {
    Version version = std::max({token.certificate.empty() ? 0 : etcd_version,
                                token.issuer.empty() ? 0 : identities_version});
    for (const Grant& grant : token.grants) {
        version = std::max({version, grant.max_bytes != 0 ? limits_version : 0,
                            grant.access == Access::backup ? backup_access_version : 0,
                            grant.access == Access::backup_all_stores ? cluster_backup_version : 0,
                            version_of_prefix(grant.prefix)});
    }
    return version;
}

std::size_t prefix_bytes(const std::vector<Grant>& grants) {
    std::size_t bytes = 0;
    for (const Grant& grant : grants) {
        bytes += grant.prefix.size();
    }
    return bytes;
}

TokenId token_id_of(std::string_view hash) {
    TokenId id = 0;
    for (std::size_t i = 0; i < std::min(hash.size(), sizeof id); ++i) {
        id = id << 8 | static_cast<unsigned char>(hash[i]);
    }
    return id == 0 ? 1 : id;
}

Grant decode_token_grant(const server::v1::Grant& message) {
    return {message.prefix(), static_cast<Access>(std::min(message.access(), invalid_number)),
            message.max_bytes()};
}

void encode_token_grant(const Grant& grant, server::v1::Grant& message) {
    message.set_prefix(grant.prefix);
    message.set_access(static_cast<std::uint32_t>(grant.access));
    message.set_max_bytes(grant.max_bytes);
}

void encode_token(const Token& token, server::v1::Token& message) {
    message.set_id(token.id);
    message.set_kind(static_cast<std::uint32_t>(token.kind));
    message.set_parent(token.parent);
    message.set_hash(token.hash);
    message.set_name(token.name);
    for (const Grant& grant : token.bound ? std::span<const Grant>() : std::span(token.grants)) {
        encode_token_grant(grant, *message.add_grants());
    }
    message.set_deadline_ns(token.deadline_ns);
    message.set_index(token.index);
    message.set_is_from_file(token.is_from_file);
    message.set_certificate(token.certificate);
    message.set_salt(token.salt);
    message.set_issuer(token.issuer);
    for (const auto& [name, value] : token.claims) {
        server::v1::Token::Claim& added = *message.add_claims();
        added.set_name(name);
        added.set_value(value);
    }
    message.mutable_matches()->Add(token.matches.begin(), token.matches.end());
    message.set_revision(token.revision);
}

Token decode_token(const server::v1::Token& message) {
    Token token{.id = message.id(),
                .kind = static_cast<Token::Kind>(std::min(message.kind(), invalid_number)),
                .parent = message.parent(),
                .hash = message.hash(),
                .name = message.name(),
                .deadline_ns = message.deadline_ns(),
                .index = message.index(),
                .is_from_file = message.is_from_file(),
                .certificate = message.certificate(),
                .salt = message.salt(),
                .issuer = message.issuer(),
                .matches = {message.matches().begin(), message.matches().end()},
                .revision = message.revision()};
    for (const server::v1::Grant& grant : message.grants()) {
        token.grants.push_back(decode_token_grant(grant));
    }
    for (const server::v1::Token::Claim& claim : message.claims()) {
        token.claims.emplace(claim.name(), claim.value());
    }
    return token;
}

}  // namespace cairn::fsm
