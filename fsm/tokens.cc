#include "fsm/tokens.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "cairn/server/v1/command.pb.h"
#include "fsm/text.h"

namespace cairn::fsm {

namespace {

bool is_valid_grant(const Grant& grant) {
    return grant.access >= Access::read && grant.access <= Access::admin &&
           (grant.access != Access::admin || grant.prefix.empty()) && valid_prefix(grant.prefix);
}

struct Oldest {
    std::size_t count = 0;  // of all that match
    TokenId id = 0;
};

template <class Matches>
Oldest find_oldest(const std::map<TokenId, Token>& tokens, Matches matches) {
    Oldest oldest;
    Index first = 0;
    for (const auto& [id, token] : tokens) {
        if (matches(token) && (oldest.count++ == 0 || token.index < first)) {
            oldest.id = id;
            first = token.index;
        }
    }
    return oldest;
}

}  // namespace

bool Token::allows(Access access, std::string_view names) const {
    return kind != Kind::login && std::ranges::any_of(grants, [&](const Grant& grant) {
               return grant.access >= access && names.starts_with(grant.prefix);
           });
}

bool RevokedTokens::contains(TokenId id) const {
    return std::ranges::find(ids_, id) != ids_.end();
}

void RevokedTokens::add(TokenId id) {
    if (ids_.size() == revoked_tokens_max) {
        ids_.erase(ids_.begin());
    }
    ids_.push_back(id);
}

bool TokenTable::is_revoked(TokenId id) const {
    return revoked_from_files_.contains(id) || revoked_others_.contains(id);
}

void TokenTable::remember_revoked(TokenId id, bool is_from_file) {
    (is_from_file ? revoked_from_files_ : revoked_others_).add(id);
}

void TokenTable::remove_all() {
    tokens_.clear();
    note_deadlines();
}

const Token* TokenTable::find(TokenId id) const {
    const auto found = tokens_.find(id);
    return found == tokens_.end() ? nullptr : &found->second;
}

void TokenTable::add(Token token) {
    const auto is_sibling = [&token](const Token& other) { return other.parent == token.parent; };
    if (token.parent != 0) {
        const Oldest siblings = find_oldest(tokens_, is_sibling);
        if (siblings.count >= token_children_max) {
            remove(siblings.id);
        }
    }
    const TokenId id = token.id;
    tokens_.emplace(id, std::move(token));
    note_deadlines();
}

void TokenTable::remove(TokenId id) {
    tokens_.erase(id);
    const auto is_orphan = [this](const auto& entry) {
        return entry.second.parent != 0 && !tokens_.contains(entry.second.parent);
    };
    while (std::erase_if(tokens_, is_orphan) > 0) {
    }
    note_deadlines();
}

void TokenTable::make_room(std::size_t count) {
    const auto is_child = [](const Token& token) { return token.parent != 0; };
    while (tokens_.size() + count > tokens_max) {
        const Oldest children = find_oldest(tokens_, is_child);
        if (children.count == 0) {
            return;
        }
        remove(children.id);
    }
}

void TokenTable::expire(std::int64_t time_ns) {
    std::erase_if(tokens_, [time_ns](const auto& entry) {
        return entry.second.deadline_ns != 0 && entry.second.deadline_ns <= time_ns;
    });
    note_deadlines();
}

bool TokenTable::can_spare(TokenId id) const {
    return std::ranges::any_of(tokens_, [id](const auto& entry) {
        return entry.first != id && entry.second.kind == Token::Kind::token &&
               entry.second.is_permanent_admin();
    });
}

void TokenTable::note_deadlines() {
    next_deadline_ns_ = 0;
    for (const auto& [id, token] : tokens_) {
        if (token.deadline_ns != 0 &&
            (next_deadline_ns_ == 0 || token.deadline_ns < next_deadline_ns_)) {
            next_deadline_ns_ = token.deadline_ns;
        }
    }
}

bool TokenTable::has_valid_parent(const Token& token) const {
    if (token.kind == Token::Kind::token) {
        return true;
    }
    const Token* const parent = find(token.parent);
    return parent != nullptr && parent->grants == token.grants && parent->name == token.name &&
           parent->index <= token.index &&
           (parent->deadline_ns == 0 || token.deadline_ns <= parent->deadline_ns) &&
           parent->kind ==
               (token.kind == Token::Kind::login ? Token::Kind::token : Token::Kind::login);
}

std::string TokenTable::encode() const {
    server::v1::TokenTable message;
    for (const auto& [id, token] : tokens_) {
        encode_token(token, *message.add_tokens());
    }
    message.mutable_revoked_from_files()->Add(revoked_from_files_.ids_.begin(),
                                              revoked_from_files_.ids_.end());
    message.mutable_revoked_others()->Add(revoked_others_.ids_.begin(), revoked_others_.ids_.end());
    return message.SerializeAsString();
}

std::optional<TokenTable> TokenTable::decode(std::string_view bytes) {
    server::v1::TokenTable message;
    if (bytes.size() > static_cast<std::size_t>(std::numeric_limits<int>::max()) ||
        !message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
        return std::nullopt;
    }
    TokenTable table;
    table.revoked_from_files_.ids_.assign(message.revoked_from_files().begin(),
                                          message.revoked_from_files().end());
    table.revoked_others_.ids_.assign(message.revoked_others().begin(),
                                      message.revoked_others().end());
    if (table.revoked_from_files_.ids_.size() > revoked_tokens_max ||
        table.revoked_others_.ids_.size() > revoked_tokens_max) {
        return std::nullopt;
    }
    for (const server::v1::Token& token : message.tokens()) {
        Token decoded = decode_token(token);
        if (!is_valid_token(decoded)) {
            return std::nullopt;
        }
        const TokenId id = decoded.id;
        table.tokens_.emplace(id, std::move(decoded));
    }
    table.note_deadlines();
    const bool is_complete = (table.empty() || table.can_spare(0)) &&
                             std::ranges::all_of(table.tokens_, [&table](const auto& entry) {
                                 return table.has_valid_parent(entry.second);
                             });
    return is_complete && table.encode() == bytes ? std::optional(std::move(table)) : std::nullopt;
}

bool is_valid_token(const Token& token) {
    const bool is_child = token.kind != Token::Kind::token;
    return token.hash.size() == token_hash_bytes && token.id == token_id_of(token.hash) &&
           token.kind <= Token::Kind::session && is_child == (token.parent != 0) &&
           !token.name.empty() && token.name.size() <= token_name_bytes_max &&
           valid_name(token.name) && !token.grants.empty() &&
           token.grants.size() <= token_grants_max &&
           prefix_bytes(token.grants) <= token_prefix_bytes_max &&
           token.deadline_ns >= (is_child ? 1 : 0) &&
           std::ranges::all_of(token.grants, is_valid_grant);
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

void encode_token(const Token& token, server::v1::Token& message) {
    message.set_id(token.id);
    message.set_kind(static_cast<std::uint32_t>(token.kind));
    message.set_parent(token.parent);
    message.set_hash(token.hash);
    message.set_name(token.name);
    for (const Grant& grant : token.grants) {
        server::v1::Grant& added = *message.add_grants();
        added.set_prefix(grant.prefix);
        added.set_access(static_cast<std::uint32_t>(grant.access));
    }
    message.set_deadline_ns(token.deadline_ns);
    message.set_index(token.index);
    message.set_is_from_file(token.is_from_file);
}

Token decode_token(const server::v1::Token& message) {
    constexpr std::uint32_t invalid = 255;
    Token token{.id = message.id(),
                .kind = static_cast<Token::Kind>(std::min(message.kind(), invalid)),
                .parent = message.parent(),
                .hash = message.hash(),
                .name = message.name(),
                .deadline_ns = message.deadline_ns(),
                .index = message.index(),
                .is_from_file = message.is_from_file()};
    for (const server::v1::Grant& grant : message.grants()) {
        token.grants.push_back(
            {grant.prefix(), static_cast<Access>(std::min(grant.access(), invalid))});
    }
    return token;
}

}  // namespace cairn::fsm
