#include "fsm/access/token_command.h"

#include <algorithm>
#include <iterator>
#include <limits>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "cairn/server/v1/command.pb.h"

namespace cairn::fsm {

namespace {

constexpr Output::Kind token_output = Output::Kind::tokens;
constexpr int created_at_once_max = 16;

bool is_admin(const Token* sender) {
    return sender != nullptr && sender->allows(Access::admin);
}

Status refusal(const Token* sender) {
    return sender == nullptr ? Status::unauthorized : Status::forbidden;
}

// Turns the time to live of a new token into its deadline.
bool set_deadline(std::int64_t time_ns, Token& token) {
    const std::int64_t ttl_ns = token.deadline_ns;
    if (ttl_ns < 0 || ttl_ns > ttl_ns_max ||
        ttl_ns > std::numeric_limits<std::int64_t>::max() - time_ns) {
        return false;
    }
    token.deadline_ns = ttl_ns == 0 ? 0 : time_ns + ttl_ns;
    return true;
}

// The parent that `sender` may create this login or session for, or null.
const Token* parent_for(const Token& child, const Token* sender, Index index,
                        const TokenTable& table) {
    const Token* const parent = table.find(child.parent);
    if (parent == nullptr || sender == nullptr) {
        return nullptr;
    }
    const bool is_sender = parent->id == sender->id;
    if (child.kind == Token::Kind::login) {
        return is_sender && can_be_parent(parent->kind, child.kind) ? parent : nullptr;
    }
    const bool is_new = parent->index == index;  // created by this command
    return parent->kind == Token::Kind::login && (is_sender || is_new) ? parent : nullptr;
}

void inherit(const Token& parent, Token& child) {
    child.name = parent.name;
    child.grants = parent.bound ? std::vector<Grant>() : parent.grants;
    if (parent.deadline_ns != 0 &&
        (child.deadline_ns == 0 || child.deadline_ns > parent.deadline_ns)) {
        child.deadline_ns = parent.deadline_ns;
    }
}

// Adds one token to the copy `table`.
Output add(Token token, const TokenCommandEntry& entry, const Token* sender, bool may_create,
           TokenTable& table) {
    token.index = entry.index;
    const bool is_identity =
        token.kind == Token::Kind::identity && entry.version >= identities_version;
    token.revision = 0;
    if ((token.kind > Token::Kind::session && !is_identity) ||
        !set_deadline(entry.time_ns, token)) {
        return {.status = Status::invalid, .kind = token_output};
    }
    if (is_identity) {
        if (!table.identity_of(token.id, token.name, token.matches)) {
            return {.status = Status::unauthorized, .kind = token_output};
        }
    } else if (token.kind != Token::Kind::token) {
        const Token* const parent = parent_for(token, sender, entry.index, table);
        if (parent == nullptr) {
            return {.status = refusal(sender), .kind = token_output};
        }
        inherit(*parent, token);
    } else if (!may_create) {
        return {.status = refusal(sender), .kind = token_output};
    }
    if (!is_valid_token(token) || version_of_grants(token) > entry.version) {
        return {.status = Status::invalid, .kind = token_output};
    }
    if (table.is_revoked(token.id) || table.users().has_id(token.id)) {
        return {.status = Status::forbidden, .kind = token_output};
    }
    if (const Token* const existing = table.find(token.id)) {
        return {.status = Status::already_exists, .kind = token_output, .index = existing->index};
    }
    if (const Token* const existing = table.find_by_certificate(token.certificate)) {
        return {.status = Status::conflict, .kind = token_output, .index = existing->index};
    }
    table.add(std::move(token));
    return {.kind = token_output, .index = entry.index};
}

Output create(const server::v1::TokenCommand& command, const TokenCommandEntry& entry,
              SharedTokens& tokens) {
    const Token* const sender = entry.sender.token();
    const bool may_create =
        tokens->trusts(entry.sender.id()) || command.by_operator() || is_admin(sender);
    auto next = std::make_shared<TokenTable>(*tokens);
    if (command.by_operator()) {
        next->remove(command.create(0).id());  // one without all rights
    }
    next->make_room(static_cast<std::size_t>(command.create_size()));
    Output output;
    for (const server::v1::Token& created : command.create()) {
        Token token = decode_token(created);
        for (Grant& grant : token.grants) {  // as earlier programs do, which don't know it
            grant.max_bytes = entry.version >= limits_version ? grant.max_bytes : 0;
        }
        token.is_from_file = command.by_operator() && entry.version >= strict_access_version;
        output = add(std::move(token), entry, sender, may_create, *next);
        if (output.status != Status::ok) {
            return output;
        }
    }
    // The way back in for an operator must not be blocked by too many tokens.
    const bool is_full = next->limited_size() > tokens_max && !command.by_operator();
    if (is_full || !next->can_spare(0)) {
        return {.status = Status::invalid, .kind = token_output};
    }
    tokens = std::move(next);
    return output;
}

Output create_for_operator(const server::v1::TokenCommand& command, const TokenCommandEntry& entry,
                           SharedTokens& tokens) {
    const Token token = decode_token(command.create(0));
    if (command.create_size() != 1 || token.kind != Token::Kind::token ||
        !token.is_permanent_admin() || token.is_bound()) {
        return {.status = Status::invalid, .kind = token_output};
    }
    const Token* const existing = tokens->find(token.id);
    if (existing == nullptr || !existing->is_permanent_admin()) {
        return create(command, entry, tokens);
    }
    const Index index = existing->index;
    if (!existing->is_from_file && entry.version >= strict_access_version) {
        auto next = std::make_shared<TokenTable>(*tokens);
        next->mark_from_file(token.id);
        tokens = std::move(next);
    }
    return {.kind = token_output, .index = index};
}

Value message_of(const Token& token) {
    server::v1::Token message;
    encode_token(token, message);
    return {Bytes(message.SerializeAsString()), token.index};
}

// Returns nullopt if the result is invalid.
std::optional<Token> updated(Token token, const server::v1::TokenUpdate& update,
                             std::int64_t time_ns) {
    if (!update.grants().empty()) {
        token.grants.clear();
        std::ranges::transform(update.grants(), std::back_inserter(token.grants),
                               decode_token_grant);
    }
    bool takes_max_bytes = update.max_bytes() == 0;
    for (Grant& grant : token.grants) {
        if (update.has_max_bytes() && grant.access == Access::write) {
            grant.max_bytes = update.max_bytes();
            takes_max_bytes = true;
        }
    }
    token.deadline_ns = update.has_ttl_ns() ? update.ttl_ns() : token.deadline_ns;
    ++token.revision;
    const bool is_valid = takes_max_bytes &&
                          (!update.has_ttl_ns() || set_deadline(time_ns, token)) &&
                          is_valid_token(token);
    return is_valid ? std::optional(std::move(token)) : std::nullopt;
}

Output update(const server::v1::TokenUpdate& update, const TokenCommandEntry& entry,
              SharedTokens& tokens) {
    const auto refused = [](Status status) {
        return Output{.status = status, .kind = token_output};
    };
    if (!tokens->trusts(entry.sender.id()) && !is_admin(entry.sender.token())) {
        return refused(refusal(entry.sender.token()));
    }
    const Token* const target = tokens->find(update.id());
    if (target == nullptr) {
        return refused(Status::not_found);
    }
    // A node would give the token of its file all rights again at its next start.
    if (target->kind != Token::Kind::token || target->is_from_file) {
        return refused(Status::already_exists);
    }
    if (update.has_prev_revision() && update.prev_revision() != target->revision) {
        return refused(Status::idempotency_mismatch);
    }
    std::optional<Token> token = updated(*target, update, entry.time_ns);
    if (!token) {
        return refused(Status::invalid);
    }
    if (!token->is_permanent_admin() && !tokens->can_spare(target->id)) {
        return refused(Status::conflict);
    }
    Output output{.kind = token_output, .index = target->index, .value = message_of(*token)};
    auto next = std::make_shared<TokenTable>(*tokens);
    next->update(*std::move(token));
    tokens = std::move(next);
    return output;
}

bool may_revoke(const Token* sender, const Token* target, const TokenTable& table) {
    if (is_admin(sender)) {
        return true;
    }
    if (sender == nullptr || target == nullptr) {
        return false;
    }
    const bool is_own_login =
        (target->kind == Token::Kind::login && target->id == sender->parent) ||
        (target->kind == Token::Kind::identity && target->id == table.owner_of(sender->id));
    const Token* ancestor = target;
    while (ancestor != nullptr && ancestor->id != sender->id) {
        ancestor = table.find(ancestor->parent);
    }
    return is_own_login || ancestor != nullptr;
}

Output revoke(TokenId id, const TokenCommandEntry& entry, SharedTokens& tokens) {
    const Token* const sender = entry.sender.token();
    const Token* const target = tokens->find(id);
    if (!tokens->trusts(entry.sender.id()) && !may_revoke(sender, target, *tokens)) {
        return {.status = refusal(sender), .kind = token_output};
    }
    // Only a UserCommand can remove a user or its password token.
    if (target == nullptr ||
        (target->kind > Token::Kind::session && target->kind != Token::Kind::identity)) {
        return {.status = Status::not_found, .kind = token_output};
    }
    Output output{.kind = token_output, .index = target->index};
    if (!tokens->can_spare(id)) {
        output.status = Status::conflict;
        return output;
    }
    output.value = message_of(*target);
    auto next = std::make_shared<TokenTable>(*tokens);
    next->remove(id);
    if (target->kind == Token::Kind::token && entry.version >= strict_access_version) {
        next->remember_revoked(id, target->is_from_file);
    }
    tokens = std::move(next);
    return output;
}

}  // namespace

Output run_token_command(const server::v1::TokenCommand& command, const TokenCommandEntry& entry,
                         SharedTokens& tokens) {
    if (command.has_update() && entry.version >= token_updates_version) {
        return update(command.update(), entry, tokens);
    }
    const bool creates = command.create_size() > 0;
    if (creates == (command.revoke() != 0) || (command.by_operator() && !creates) ||
        command.create_size() > created_at_once_max) {
        return {.status = Status::invalid, .kind = token_output};
    }
    if (!creates) {
        return revoke(command.revoke(), entry, tokens);
    }
    return command.by_operator() ? create_for_operator(command, entry, tokens)
                                 : create(command, entry, tokens);
}

}  // namespace cairn::fsm
