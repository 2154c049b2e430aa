#include "server/service/token_calls.h"

#include <algorithm>
#include <span>
#include <utility>

#include "fsm/command.h"
#include "fsm/text.h"
#include "server/base/printable.h"
#include "server/base/token_text.h"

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
                           "administrator and have no ttl, and there can be at most " +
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
    call.wanted = with_secret(std::move(call.wanted.token));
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
            .name = id == 0 ? "" : hexadecimal(id)};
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

int success_status(const NewToken& /*created*/) {
    return 201;
}

Result<Write> query_of(RevokeToken& call, const Terms& /*terms*/) {
    return revocation_of(call.id);
}

Claim claim_of(const RevokeToken& call) {
    return {.is_change = true, .name = hexadecimal(call.id)};
}

Result<fsm::TokenId> result_of(const RevokeToken& call, Write::Answer& answer,
                               const Context& /*context*/) {
    return unless_refused(answer.output, call.id);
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
                       .user = parent->user};
    const VisibleStore& home = caller.home_of(*parent);
    call.store = home.view->id;
    call.created.store = home.name;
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
