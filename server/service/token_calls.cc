#include "server/service/token_calls.h"

#include <algorithm>
#include <iterator>
#include <span>
#include <utility>
#include <vector>

#include "fsm/command.h"
#include "fsm/text.h"
#include "server/base/printable.h"
#include "server/base/token_text.h"
#include "server/service/identities.h"
#include "server/service/token_json.h"

namespace cairn::server {
namespace {

NewToken with_secret(fsm::Token token) {
    std::string secret = make_token();
    token.hash = token_hash(secret);
    token.id = fsm::token_id_of(token.hash);
    return {std::move(secret), std::move(token)};
}

Write creation_of(std::span<const fsm::Token> tokens) {
    Write write;
    fsm::encode_create_tokens(tokens, write.command);
    if (!tokens.front().issuer.empty()) {
        write.needed_version = fsm::identities_version;
    }
    return write;
}

Write revocation_of(fsm::TokenId id) {
    Write write{.spans_stores = true};
    fsm::encode_revoke_token(id, write.command);
    return write;
}

// Returns the problem of a token that no cluster would accept.
std::optional<Problem> token_fault(const fsm::Token& token) {
    if (token.name.size() > fsm::token_name_bytes_max || !fsm::valid_name(token.name)) {
        return invalid("\"name\" must be 1 to 100 bytes of UTF-8 without control characters.");
    }
    if (token.grants.empty() || token.grants.size() > fsm::token_grants_max) {
        return invalid("A token must have 1 to " + std::to_string(fsm::token_grants_max) +
                       " grants.");
    }
    if (fsm::prefix_bytes(token.grants) > fsm::token_prefix_bytes_max) {
        return invalid("The prefixes of a token can have at most " +
                       std::to_string(fsm::token_prefix_bytes_max) + " bytes together.");
    }
    return std::nullopt;
}

std::optional<Problem> binding_fault(const fsm::Token& token, const Terms& terms) {
    if (token.claims.empty() || token.claims.size() > fsm::token_claims_max ||
        fsm::claim_bytes(token.claims) > fsm::token_claim_bytes_max) {
        return invalid("A token with an issuer needs 1 to " +
                       std::to_string(fsm::token_claims_max) + " claims, of at most " +
                       std::to_string(fsm::token_claim_bytes_max) + " bytes together.");
    }
    if (!token.certificate.empty()) {
        return invalid("A token can't have both an issuer and a certificate.");
    }
    if (terms.issuers == nullptr) {
        return invalid("This node has no issuers; start it with --issuers.");
    }
    if (std::optional<std::string> fault =
            terms.issuers->binding_fault(token.issuer, token.claims)) {
        return invalid(*fault);
    }
    const fsm::SharedTokens& table = terms.caller.store().tokens;
    for (const fsm::Token* const other : table&& terms.caller.allows(fsm::Access::admin)
                                             ? table->tokens()
                                             : std::vector<const fsm::Token*>()) {
        if (!other->bound && other->name.starts_with(token.issuer + ':')) {
            return Problem{Reason::wrong_state, "The token or user " + in_quotes(other->name) +
                                                    " looks like an identity of this issuer; "
                                                    "replace it by one with another name first."};
        }
    }
    return std::nullopt;
}

std::string audited_json(const fsm::Token& token) {
    nlohmann::ordered_json json;
    add_rights_json(token, json);
    return json.dump();
}

fsm::Token token_in(const fsm::Output& output, fsm::TokenId id) {
    v1::Token message;
    const bool is_known =
        output.value && message.ParseFromArray(output.value->bytes.data(),
                                               static_cast<int>(output.value->bytes.size()));
    return is_known ? fsm::decode_token(message) : fsm::Token{.id = id};
}

// What no single store can check. All of them share one CA.
std::optional<Problem> refusal_by_stores(const fsm::Token& token, const Caller& caller) {
    if (caller.is_visitor() && caller.state() == Caller::State::anyone) {
        return Problem{Reason::wrong_state,
                       "This cluster has no tokens, so everybody can use every store. Create a "
                       "token for an administrator of the cluster first."};
    }
    if (std::ranges::count(token.grants, fsm::Access::backup_all_stores, &fsm::Grant::access) > 0 &&
        (token.grants.size() > 1 || caller.store_id() != fsm::default_store_id)) {
        return invalid(
            "A token for backups of all stores must be created in the default store, and can have "
            "no other grant.");
    }
    if (!token.certificate.empty() && caller.is_tenant() && caller.allows(fsm::Access::admin)) {
        return Problem{Reason::not_permitted,
                       "Only the cluster's administrators can give a token a certificate."};
    }
    return std::nullopt;
}

// `result`, unless the state machine refused the change.
template <class Value>
Result<Value> unless_refused(const fsm::Output& output, Value result) {
    switch (output.status) {
        case fsm::Status::ok:
            return result;
        case fsm::Status::not_found:
            return Problem{Reason::no_such_token, "There is no such token."};
        case fsm::Status::conflict:
            return Problem{Reason::last_admin_token,
                           "This is the last permanent token of an administrator; create another "
                           "one first."};
        case fsm::Status::store_full:
            return Problem{
                Reason::store_full,
                "This store has used up its share of the memory for tokens; revoke some."};
        case fsm::Status::invalid:
            return Problem{Reason::wrong_state,
                           "The token was not created. The first token must be for an "
                           "administrator and have no ttl or issuer, and there can be at most " +
                               std::to_string(fsm::tokens_max) + "."};
        default:
            return problem_of(output, {});
    }
}

}  // namespace

Result<Write> query_of(CreateToken& call, const Terms& terms) {
    if (std::optional<Problem> refusal = refusal_by_stores(call.wanted.token, terms.caller)) {
        return std::move(*refusal);
    }
    if (std::optional<Problem> fault = token_fault(call.wanted.token)) {
        return std::move(*fault);
    }
    if (std::optional<Problem> fault = lookalike_problem(call.wanted.token.name, terms.issuers)) {
        return std::move(*fault);
    }
    const bool is_bound = call.wanted.token.is_bound();
    if (auto fault = is_bound ? binding_fault(call.wanted.token, terms) : std::nullopt) {
        return std::move(*fault);
    }
    call.wanted = with_secret(std::move(call.wanted.token));
    if (is_bound) {
        call.wanted.secret.clear();
    }
    Write write = creation_of({&call.wanted.token, 1});
    // A user that has just become an administrator must not bind a name without the checks.
    write.spans_stores =
        terms.caller.is_cluster_administrator() || !call.wanted.token.certificate.empty();
    return write;
}

Claim claim_of(const CreateToken& call) {
    const fsm::TokenId id = call.wanted.token.id;
    return {.who = call.wanted.token.certificate.empty() ? Claim::Who::token : Claim::Who::cluster,
            .is_change = true,
            .name = id == 0 ? "" : hexadecimal(id),
            .target = id == 0 ? "" : audited_json(call.wanted.token)};
}

Result<NewToken> result_of(const CreateToken& call, Write::Answer& answer,
                           const Context& /*context*/) {
    if (answer.output.status == fsm::Status::conflict &&
        answer.output.kind != fsm::Output::Kind::tokens) {
        return Problem{Reason::certificate_in_use,
                       "The certificate " + shown(call.wanted.token.certificate) +
                           " stands for the user with that name. Use another common name, or take "
                           "it from the user with cairn certificate reserve."};
    }
    if (answer.output.status == fsm::Status::conflict && answer.output.index == 0) {
        return Problem{Reason::certificate_in_use,
                       "A token of another store is for the certificate " +
                           shown(call.wanted.token.certificate) + "; use another common name."};
    }
    if (answer.output.status == fsm::Status::conflict) {
        return Problem{Reason::certificate_in_use,
                       "Another token is for the certificate " +
                           shown(call.wanted.token.certificate) +
                           "; revoke that token first, or use another common name."};
    }
    return unless_refused(answer.output, call.wanted);
}

int success_status(const NewToken& created) {
    return created.token.kind == fsm::Token::Kind::identity ? 200 : 201;
}

Result<Write> query_of(RevokeToken& call, const Terms& /*terms*/) {
    return revocation_of(call.id);
}

Claim claim_of(const RevokeToken& call) {
    return {.is_change = true, .name = hexadecimal(call.id)};
}

Result<fsm::Token> result_of(const RevokeToken& call, Write::Answer& answer,
                             const Context& /*context*/) {
    return unless_refused(answer.output, token_in(answer.output, call.id));
}

void amend_claim(const RevokeToken& /*call*/, const fsm::Token& revoked, Claim& claim) {
    claim.target = revoked.name.empty() ? "" : audited_json(revoked);
}

Result<Write> query_of(UpdateToken& call, const Terms& terms) {
    fsm::Token wanted{.name = "-"};
    std::ranges::transform(call.update.grants(), std::back_inserter(wanted.grants),
                           fsm::decode_token_grant);
    if (!wanted.grants.empty()) {
        for (const auto& problem : {refusal_by_stores(wanted, terms.caller), token_fault(wanted)}) {
            if (problem) {
                return *problem;
            }
        }
    }
    v1::Command command;
    *command.mutable_tokens()->mutable_update() = call.update;
    return Write{.command = command.SerializeAsString(),
                 .needed_version = fsm::token_updates_version,
                 .spans_stores = true};
}

Claim claim_of(const UpdateToken& call) {
    return {
        .who = Claim::Who::administrator, .is_change = true, .name = hexadecimal(call.update.id())};
}

Result<fsm::Token> result_of(const UpdateToken& call, Write::Answer& answer,
                             const Context& /*context*/) {
    switch (answer.output.status) {
        case fsm::Status::already_exists:
            return Problem{
                Reason::wrong_state,
                "A sign-in, or the token of a node's --admin-token-file, can only be revoked."};
        case fsm::Status::idempotency_mismatch:
            return Problem{Reason::condition_failed,
                           "The token has been changed meanwhile; read it again."};
        case fsm::Status::invalid:
            return invalid(
                "Only a token with a write grant can have \"max_bytes\", and its grants must be "
                "valid.");
        default:
            return unless_refused(answer.output, token_in(answer.output, call.update.id()));
    }
}

void amend_claim(const UpdateToken& /*call*/, const fsm::Token& updated, Claim& claim) {
    claim.target = audited_json(updated);
}

Result<Write> query_of(CreateSignIn& call, const Terms& /*terms*/) {
    call.wanted.token.deadline_ns = login_ttl_ns;
    call.wanted = with_secret(std::move(call.wanted.token));
    return creation_of({&call.wanted.token, 1});
}

Claim claim_of(const CreateSignIn& call) {
    return {.who = Claim::Who::anybody,
            .is_change = true,
            .name = hexadecimal(call.wanted.token.id),
            .store = call.store,
            .target = audited_json(call.wanted.token)};
}

Result<NewToken> result_of(const CreateSignIn& call, Write::Answer& answer,
                           const Context& /*context*/) {
    return unless_refused(answer.output, call.wanted);
}

Result<ConfirmTokens> query_of(ListTokens& /*call*/, const Terms& /*terms*/) {
    return ConfirmTokens{};
}

Claim claim_of(const ListTokens& /*call*/) {
    return {.who = Claim::Who::administrator};
}

// The service has refreshed the caller after the answer.
Result<fsm::SharedTokens> result_of(const ListTokens& /*call*/, ConfirmTokens::Answer& /*answer*/,
                                    const Context& context) {
    if (!context.caller.store().tokens) {
        return passing(Reason::not_ready, "This node doesn't know the store's tokens yet; retry.");
    }
    return context.caller.store().tokens;
}

Result<Write> query_of(SignIn& call, const Terms& terms) {
    const Caller& caller = terms.caller;
    if (caller.state() == Caller::State::anyone) {
        return Problem{Reason::wrong_state,
                       "This cluster has no tokens, so there is nothing to sign in to."};
    }
    if (caller.identity()) {
        return Problem{Reason::not_permitted,
                       "A JWT can't begin a session; sign in at its issuer instead."};
    }
    const fsm::Token* const parent = caller.state() == Caller::State::missing
                                         ? caller.find_login(call.login_secret)
                                         : caller.token();
    if (parent == nullptr) {
        return caller.state() == Caller::State::missing &&
                       caller.may_be_in_unknown_store(call.login_secret)
                   ? unknown_store_tokens()
                   : *caller.refusal();
    }
    fsm::Token session{.kind = fsm::Token::Kind::session,
                       .parent = parent->id,
                       .name = parent->name,
                       .grants = parent->grants,
                       .deadline_ns = session_ttl_ns,
                       .user = parent->user,
                       .bound = parent->bound};
    const VisibleStore& home = caller.home_of(*parent);
    call.store = home.view->id;
    call.created.store = home.name;
    call.created.owner = home.tokens->owner_of(parent->id);
    // The cluster's administrators may choose any store.
    if (call.store != fsm::default_store_id &&
        caller.chosen_store().value_or(home.name) != home.name) {
        return Problem{Reason::not_permitted, "Your token is only for its own store."};
    }
    std::vector<fsm::Token> tokens;
    if (parent->kind != fsm::Token::Kind::login) {
        fsm::Token login = session;
        login.kind = fsm::Token::Kind::login;
        login.deadline_ns = login_ttl_ns;
        call.created.login = with_secret(std::move(login));
        session.parent = tokens.emplace_back(call.created.login->token).id;
    }
    call.created.session = with_secret(std::move(session));
    tokens.push_back(call.created.session.token);
    Write write = creation_of(tokens);
    fsm::append_sender(parent->id, write.command);
    return write;
}

Claim claim_of(const SignIn& call) {
    return {.who = Claim::Who::anybody, .is_change = true, .store = call.store};
}

Result<SignedIn> result_of(const SignIn& call, Write::Answer& answer, const Context& /*context*/) {
    return unless_refused(answer.output, call.created);
}

int success_status(const SignedIn& /*created*/) {
    return 201;
}

Result<Write> query_of(SignOut& call, const Terms& terms) {
    const fsm::Token* const login = terms.caller.find_login(call.login_secret);
    if (login == nullptr) {
        return terms.caller.may_be_in_unknown_store(call.login_secret) ? unknown_store_tokens()
                                                                       : invalid_token();
    }
    call.store = terms.caller.home_of(*login).view->id;
    Write write = revocation_of(login->id);
    fsm::append_sender(login->id, write.command);
    return write;
}

Claim claim_of(const SignOut& call) {
    return {.who = Claim::Who::anybody, .is_change = true, .store = call.store};
}

// The state machine refuses it only if the login has ended already.
Result<SignedOut> result_of(const SignOut& /*call*/, Write::Answer& /*answer*/,
                            const Context& /*context*/) {
    return SignedOut{};
}

int success_status(const SignedOut& /*ended*/) {
    return 204;
}

}  // namespace cairn::server
