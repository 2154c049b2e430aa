#include "fsm/access/tokens.h"

#include <algorithm>
#include <iterator>
#include <limits>
#include <map>
#include <utility>

#include "cairn/server/v1/command.pb.h"
#include "fsm/text.h"
#include "fsm/values/name_hash.h"

namespace cairn::fsm {

namespace {

bool is_user_record(const Token& token) {
    return token.kind == Token::Kind::user || token.kind == Token::Kind::password;
}

// Whether it may be ended to make room for another.
bool is_sign_in(const Token& token) {
    return token.kind == Token::Kind::login || token.kind == Token::Kind::session ||
           token.kind == Token::Kind::identity;
}

// The tokens that token_children_max limits together have the same one. 0: none.
TokenId family_of(const Token& token) {
    return token.kind == Token::Kind::identity ? siphash({0, 0}, token.name) | 1U : token.parent;
}

// With the lengths, no other texts give the same key, or the beginning of it.
std::string key_part(std::string_view text) {
    return std::to_string(text.size()).append(":").append(text);
}

std::string key_part(const Claim& claim) {
    return key_part(claim.first) + key_part(claim.second);
}

std::string claims_key(const Token& token) {
    std::string key = key_part(token.issuer);
    for (const Claim& claim : token.claims) {
        key += key_part(claim);
    }
    return key;
}

// Whether the token guarantees that an administrator can always sign in. Sessions and sign-ins
// don't, because they expire. Users other than root can lose their rights.
bool keeps_the_way_in(const Token& token) {
    return token.kind == Token::Kind::user ? token.user->name == root_name
                                           : token.kind == Token::Kind::token &&
                                                 !token.is_bound() && token.is_permanent_admin();
}

// Calls `use` with the id of each pair of the set that has this key.
template <class Key>
void for_each_with(const SharedSet<std::pair<Key, TokenId>>& set, const Key& key, const auto& use) {
    const auto* item = set.lower_bound(std::pair(key, TokenId{0}));
    while (item != nullptr && item->first == key) {
        const TokenId id = item->second;
        use(id);
        item = id == UINT64_MAX ? nullptr : set.lower_bound(std::pair(key, id + 1));
    }
}

// User records count as 0 here, because UserTable::memory_bytes() includes them.
std::size_t memory_of(const Token& token) {
    constexpr std::size_t index_bytes = 256;
    if (is_user_record(token)) {
        return 0;
    }
    return sizeof token + index_bytes + token.name.size() + 2 * token.certificate.size() +
           sizeof(Grant) * token.grants.size() + prefix_bytes(token.grants) +
           2 * claim_bytes(token.claims) +
           index_bytes / 2 * (token.claims.size() + token.matches.size()) +
           (token.parent == 0 ? token.rights->memory_bytes() : 0);
}

}  // namespace

bool Token::is_permanent_admin() const {
    return deadline_ns == 0 && kind != Kind::login &&
           std::ranges::count(grants, Access::admin, &Grant::access) > 0;
}

bool RevokedTokens::contains(TokenId id) const {
    return std::ranges::find(*ids_, id) != ids_->end();
}

void RevokedTokens::add(TokenId id) {
    auto ids = std::make_shared<Ids>(ids_->begin() + (ids_->size() == revoked_tokens_max ? 1 : 0),
                                     ids_->end());
    ids->push_back(id);
    ids_ = std::move(ids);
}

void RevokedTokens::remove(TokenId id) {
    if (contains(id)) {
        auto ids = std::make_shared<Ids>(*ids_);
        std::erase(*ids, id);
        ids_ = std::move(ids);
    }
}

bool TokenTable::is_revoked(TokenId id) const {
    return revoked_from_files_.contains(id) || revoked_others_.contains(id);
}

void TokenTable::remember_revoked(TokenId id, bool is_from_file) {
    (is_from_file ? revoked_from_files_ : revoked_others_).add(id);
}

void TokenTable::remove_all() {
    TokenTable remaining;
    remaining.revoked_from_files_ = revoked_from_files_;
    remaining.revoked_others_ = revoked_others_;
    *this = std::move(remaining);
}

TokenTable TokenTable::for_store(Index index, std::int64_t time_ns, std::int64_t from_ns) const {
    TokenTable table = *this;
    table.remove_all();
    table.is_of_store_ = true;
    table.set_users(users_);
    for (const Token* const each : tokens()) {
        const bool has_expired = each->deadline_ns != 0 && each->deadline_ns <= from_ns;
        if ((each->kind == Token::Kind::token && !has_expired) ||
            each->kind == Token::Kind::password) {
            Token token = *each;
            token.index = std::min(token.index, index);
            token.is_from_file = false;
            token.deadline_ns += token.deadline_ns == 0 ? 0 : time_ns - from_ns;
            table.insert(std::move(token));
        }
    }
    return table;
}

const Token* TokenTable::find(TokenId id) const {
    const Entry* const found = tokens_.lower_bound(id);
    return found == nullptr || found->first != id ? nullptr : found->second.get();
}

const Token* TokenTable::find_by_certificate(std::string_view common_name) const {
    const auto* const found =
        by_certificate_.lower_bound(std::pair(std::string(common_name), TokenId{0}));
    return found == nullptr || found->first != common_name ? nullptr : find(found->second);
}

const Token* TokenTable::find_user(std::string_view name) const {
    const User* const user = users_.is_enabled() ? users_.find_user(name) : nullptr;
    return user == nullptr ? nullptr : find(user->id);
}

const Token* TokenTable::password_token_of(TokenId user) const {
    for (const TokenId id : children_of(user)) {
        if (const Token* const child = find(id); child->kind == Token::Kind::password) {
            return child;
        }
    }
    return nullptr;
}

bool TokenTable::has_ordinary_tokens() const {
    return std::ranges::count(tokens(), Token::Kind::token, &Token::kind) > 0;
}

TokenId TokenTable::owner_of(TokenId id) const {
    const Token* token = find(id);
    while (token != nullptr && token->parent != 0) {
        token = find(token->parent);
    }
    return token == nullptr ? 0 : token->id;
}

TokenId TokenTable::account_of(TokenId sender) const {
    const TokenId owner = owner_of(sender);
    return owner != 0 || trusts(sender) ? owner : sender;
}

// The sorted keys form a tree of claims. This follows only the branches that the identity has, so
// tokens that share some claims with it cost nothing.
std::vector<TokenId> TokenTable::matches_of(std::string_view issuer, const Claims& claims) const {
    const auto has_longer_key = [this](const std::string& key) {
        const auto* const next = by_claims_.lower_bound(std::pair(key + '\0', TokenId{0}));
        return next != nullptr && next->first.starts_with(key);
    };
    std::vector<TokenId> ids;
    std::vector<std::pair<std::string, Claims::const_iterator>> branches;
    branches.emplace_back(key_part(issuer), claims.begin());
    while (!branches.empty()) {
        const auto [key, rest] = std::move(branches.back());
        branches.pop_back();
        for (auto claim = rest; claim != claims.end(); ++claim) {
            std::string longer = key + key_part(*claim);
            for_each_with(by_claims_, longer, [&](TokenId id) { ids.push_back(id); });
            if (has_longer_key(longer)) {
                branches.emplace_back(std::move(longer), std::next(claim));
            }
        }
    }
    std::ranges::sort(ids);
    return ids;
}

std::shared_ptr<const Token> TokenTable::identity_of(TokenId id, std::string_view name,
                                                     std::span<const TokenId> matches) const {
    const auto token = std::make_shared<Token>(Token{.id = id,
                                                     .kind = Token::Kind::identity,
                                                     .name = std::string(name),
                                                     .matches = {matches.begin(), matches.end()}});
    derive(*token);
    return token->matches.empty() ? nullptr : token;
}

void TokenTable::derive(Token& identity) const {
    const auto bound = std::make_shared<Token::Bound>();
    std::erase_if(identity.matches, [&](TokenId id) {
        const Entry* const found = tokens_.lower_bound(id);
        const bool applies = found != nullptr && found->first == id && found->second->is_bound();
        if (applies) {
            bound->push_back(found->second);
        }
        return !applies;
    });
    std::ranges::sort(*bound, {},
                      [](const auto& each) { return std::pair(each->index, each->id); });
    identity.grants.clear();
    for (const std::shared_ptr<const Token>& each : *bound) {
        identity.issuer = each->issuer;
        std::ranges::copy(each->grants, std::back_inserter(identity.grants));
    }
    identity.rights = bound->size() == 1 ? bound->front()->rights
                                         : std::make_shared<const Rights>(identity.grants);
    identity.bound = bound;
}

std::vector<const Token*> TokenTable::tokens() const {
    std::vector<const Token*> all;
    all.reserve(size());
    tokens_.for_each([&all](const Entry& entry) { all.push_back(entry.second.get()); });
    return all;
}

std::int64_t TokenTable::next_deadline_ns() const {
    return deadlines_.size() == 0 ? 0 : deadlines_.first()->first;
}

void TokenTable::insert(Token token) {
    const TokenId id = token.id;
    if (token.parent != 0) {
        const Token& parent = *find(token.parent);
        token.rights = parent.rights;
        token.user = parent.user;
        token.bound = parent.bound;
        token.grants = parent.grants;
    } else if (token.kind == Token::Kind::identity) {
        if (!token.bound) {
            derive(token);
        }
    } else {
        token.rights =
            token.user ? token.user->rights : std::make_shared<const Rights>(token.grants);
    }
    if (family_of(token) != 0) {
        children_.insert({family_of(token), token.index, id});
    }
    if (token.is_bound()) {
        by_claims_.insert({claims_key(token), id});
    }
    for (const TokenId match : token.matches) {
        identities_.insert({match, id});
    }
    if (is_sign_in(token)) {
        children_by_age_.insert({token.index, id});
    }
    user_records_ += is_user_record(token) ? 1 : 0;
    if (token.deadline_ns != 0) {
        deadlines_.insert({token.deadline_ns, id});
    }
    if (!token.certificate.empty()) {
        by_certificate_.insert({token.certificate, id});
    }
    memory_bytes_ += memory_of(token);
    permanent_admins_ += keeps_the_way_in(token) ? 1 : 0;
    tokens_.insert({id, std::make_shared<const Token>(std::move(token))});
}

void TokenTable::erase(TokenId id) {
    const Token& token = *find(id);
    if (family_of(token) != 0) {
        children_.erase(Child(family_of(token), token.index, id));
    }
    if (token.is_bound()) {
        by_claims_.erase(std::pair(claims_key(token), id));
    }
    for (const TokenId match : token.matches) {
        identities_.erase(std::pair(match, id));
    }
    if (is_sign_in(token)) {
        children_by_age_.erase(std::pair(token.index, id));
    }
    user_records_ -= is_user_record(token) ? 1 : 0;
    if (token.deadline_ns != 0) {
        deadlines_.erase(std::pair(token.deadline_ns, id));
    }
    if (!token.certificate.empty()) {
        by_certificate_.erase(std::pair(token.certificate, id));
    }
    memory_bytes_ -= memory_of(token);
    permanent_admins_ -= keeps_the_way_in(token) ? 1 : 0;
    tokens_.erase(id);
}

std::vector<TokenId> TokenTable::children_of(TokenId parent) const {
    std::vector<TokenId> ids;
    const Child* child = children_.lower_bound(Child(parent, 0, 0));
    while (child != nullptr && std::get<0>(*child) == parent) {
        const auto [same, index, id] = *child;
        ids.push_back(id);
        child = children_.lower_bound(id == UINT64_MAX ? Child(parent, index + 1, 0)
                                                       : Child(parent, index, id + 1));
    }
    return ids;
}

void TokenTable::add(Token token) {
    if (is_sign_in(token)) {
        std::vector<TokenId> siblings = children_of(family_of(token));
        std::erase_if(siblings, [this](TokenId id) { return !is_sign_in(*find(id)); });
        if (siblings.size() >= token_children_max) {
            remove(siblings.front());
        }
    }
    insert(std::move(token));
}

void TokenTable::remove(TokenId id) {
    if (find(id) == nullptr) {
        return;
    }
    for (std::vector<TokenId> ending{id}; !ending.empty();) {
        const TokenId last = ending.back();
        ending.pop_back();
        erase(last);
        std::ranges::copy(children_of(last), std::back_inserter(ending));
    }
    follow_bound(id);
}

void TokenTable::update(Token token) {
    const TokenId id = token.id;
    replace(std::move(token));
    follow_bound(id);
}

void TokenTable::replace(Token token) {
    const TokenId id = token.id;
    const std::int64_t deadline_ns = token.deadline_ns;
    erase(id);
    insert(std::move(token));
    for (const TokenId child_id : children_of(id)) {  // at most three levels deep
        Token child = *find(child_id);
        child.deadline_ns =
            deadline_ns == 0 ? child.deadline_ns : std::min(child.deadline_ns, deadline_ns);
        replace(std::move(child));
    }
}

void TokenTable::follow_bound(TokenId id) {
    std::vector<TokenId> affected;
    for_each_with(identities_, id, [&](TokenId identity) { affected.push_back(identity); });
    // A team has many sign-ins with the same matches, and building their rights is slow.
    std::map<std::vector<TokenId>, TokenId> first_by_matches;
    for (const TokenId identity : affected) {
        if (find(id) == nullptr && find(identity)->matches.size() == 1) {
            remove(identity);
            continue;
        }
        Token token = *find(identity);
        const auto [first, is_first] = first_by_matches.try_emplace(token.matches, identity);
        if (is_first) {
            derive(token);
        } else {
            const Token& derived = *find(first->second);
            token.matches = derived.matches;
            token.grants = derived.grants;
            token.rights = derived.rights;
            token.bound = derived.bound;
        }
        replace(std::move(token));
    }
}

void TokenTable::update_user(TokenId id, const std::shared_ptr<const User>& user) {
    Token token = *find(id);
    token.user = user;
    erase(id);
    insert(std::move(token));
    for (const TokenId child : children_of(id)) {  // at most four levels deep
        update_user(child, user);
    }
}

void TokenTable::set_users(UserTable users) {
    const UserTable before = std::exchange(users_, std::move(users));
    before.for_each_user([&](const std::shared_ptr<const User>& old) {
        const User* const same = users_.is_enabled() ? users_.find_user(old->name) : nullptr;
        if (same == nullptr || same->id != old->id) {
            remove(before.is_enabled() ? old->id : 0);
        } else if (const Token* const token = same->password_hash != old->password_hash
                                                  ? password_token_of(old->id)
                                                  : nullptr) {
            remove(token->id);
        }
    });
    if (!users_.is_enabled()) {
        return;
    }
    users_.for_each_user([this](const std::shared_ptr<const User>& user) {
        if (const Token* const record = find(user->id); record == nullptr) {
            insert({.id = user->id,
                    .kind = Token::Kind::user,
                    .name = author_name(user->name),
                    .user = user});
        } else if (record->user != user) {
            update_user(user->id, user);
        }
    });
}

void TokenTable::mark_from_file(TokenId id) {
    Token token = *find(id);
    token.is_from_file = true;
    erase(id);
    insert(std::move(token));
}

void TokenTable::make_room(std::size_t count) {
    while (limited_size() + count > tokens_max && children_by_age_.size() > 0) {
        remove(children_by_age_.first()->second);
    }
}

void TokenTable::expire(std::int64_t time_ns) {
    while (deadlines_.size() > 0 && next_deadline_ns() <= time_ns) {
        remove(deadlines_.first()->second);
    }
}

bool TokenTable::can_spare(TokenId id) const {
    const Token* const token = find(id);
    return is_of_store_ ||
           permanent_admins_ > (token != nullptr && keeps_the_way_in(*token) ? 1U : 0U);
}

bool TokenTable::has_valid_parent(const Token& token) const {
    if (token.parent == 0) {
        return true;
    }
    const Token* const parent = find(token.parent);
    return parent != nullptr && (parent->bound || parent->grants == token.grants) &&
           parent->name == token.name && parent->index <= token.index &&
           (parent->deadline_ns == 0 || token.deadline_ns <= parent->deadline_ns) &&
           can_be_parent(parent->kind, token.kind) &&
           (token.kind != Token::Kind::password ||
            (!parent->user->password_hash.empty() && password_token_of(parent->id) == nullptr));
}

std::string TokenTable::encode() const {
    server::v1::TokenTable message;
    for (const Token* token : tokens()) {
        if (token->kind != Token::Kind::user) {
            encode_token(*token, *message.add_tokens());
        }
    }
    if (!users_.empty()) {
        users_.encode(*message.mutable_users());
    }
    message.mutable_revoked_from_files()->Add(revoked_from_files_.ids().begin(),
                                              revoked_from_files_.ids().end());
    message.mutable_revoked_others()->Add(revoked_others_.ids().begin(),
                                          revoked_others_.ids().end());
    message.set_is_of_store(is_of_store_);
    return message.SerializeAsString();
}

std::optional<TokenTable> TokenTable::decode(std::string_view bytes) {
    server::v1::TokenTable message;
    if (bytes.size() > static_cast<std::size_t>(std::numeric_limits<int>::max()) ||
        !message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
        return std::nullopt;
    }
    TokenTable table;
    table.is_of_store_ = message.is_of_store();
    const auto ids_in = [](const auto& field) {
        return std::make_shared<const RevokedTokens::Ids>(field.begin(), field.end());
    };
    table.revoked_from_files_.ids_ = ids_in(message.revoked_from_files());
    table.revoked_others_.ids_ = ids_in(message.revoked_others());
    if (table.revoked_from_files_.ids().size() > revoked_tokens_max ||
        table.revoked_others_.ids().size() > revoked_tokens_max) {
        return std::nullopt;
    }
    std::optional<UserTable> users = UserTable::decode(message.users());
    if (!users) {
        return std::nullopt;
    }
    table.set_users(std::move(*users));
    using Kind = Token::Kind;
    // Parents come first. A token of another kind is left out, and so fails the comparison below.
    for (const Kind wanted :
         {Kind::token, Kind::identity, Kind::password, Kind::login, Kind::session}) {
        for (const server::v1::Token& token : message.tokens()) {
            if (token.kind() != static_cast<std::uint32_t>(wanted)) {
                continue;
            }
            Token decoded = decode_token(token);
            if (!is_valid_token(decoded) || table.is_id_taken(decoded.id) ||
                table.find_by_certificate(decoded.certificate) != nullptr ||
                !table.has_valid_parent(decoded)) {
                return std::nullopt;
            }
            table.insert(std::move(decoded));
        }
    }
    const bool is_complete = !table.requires_credentials() || table.can_spare(0);
    return is_complete && table.encode() == bytes ? std::optional(std::move(table)) : std::nullopt;
}

}  // namespace cairn::fsm
