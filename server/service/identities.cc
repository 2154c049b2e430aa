#include "server/service/identities.h"

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "fsm/text.h"
#include "server/base/printable.h"
#include "server/base/token_text.h"
#include "server/service/service.h"

namespace cairn::server {

std::string author_from(std::string_view origin, std::string_view name) {
    std::string author = std::string(origin) + ':' + std::string(name);
    constexpr std::size_t hash_bytes = 17;  // with its tilde
    const bool looks_cut = author.size() > hash_bytes && author[author.size() - hash_bytes] == '~';
    if (author.size() <= fsm::token_name_bytes_max && fsm::valid_name(author) && !looks_cut) {
        return author;
    }
    const std::string hash = hexadecimal(fsm::token_id_of(token_hash(author)));
    author.resize(std::min(author.size(), fsm::token_name_bytes_max - hash_bytes));
    if (!fsm::valid_name(author + '~')) {
        std::ranges::replace_if(author, [](char c) { return c < ' ' || c > '~' || c == '/'; }, '_');
    }
    return author + '~' + hash;
}

std::optional<Problem> lookalike_problem(std::string_view name, const Issuers* issuers) {
    const std::string_view origin = name.substr(0, name.find(':'));
    const std::vector<IssuerInfo> known =
        issuers != nullptr ? issuers->list() : std::vector<IssuerInfo>();
    if (origin == name ||
        (origin != cluster_authors && std::ranges::count(known, origin, &IssuerInfo::name) == 0)) {
        return std::nullopt;
    }
    return invalid("The name can't start with " + in_quotes(std::string(origin) + ':') +
                   ", because the history uses that for " +
                   (origin == cluster_authors ? "the cluster's administrators."
                                              : "the identities of that issuer."));
}

Result<MatchedIdentity> match_identity(const AccessState& access,
                                       const std::optional<std::string>& chosen,
                                       const VerifiedJwt& jwt) {
    const fsm::TokenId id = fsm::token_id_of(token_hash(jwt.issuer + '\n' + jwt.subject));
    const std::string name = author_from(jwt.issuer, jwt.name);
    const auto match_in = [&](std::string_view store_name) {
        const VisibleStore* const store = access.find(store_name).get();
        return store == nullptr || !store->tokens
                   ? MatchedIdentity()
                   : MatchedIdentity{
                         store->tokens->identity_of(
                             id, name, store->tokens->matches_of(jwt.issuer, jwt.claims)),
                         store};
    };
    MatchedIdentity matched = match_in(fsm::default_store_name);
    if (chosen && !(matched.token && matched.token->allows(fsm::Access::backup_all_stores))) {
        MatchedIdentity own = match_in(*chosen);
        matched = own.token ? std::move(own) : std::move(matched);
    }
    if (!matched.token) {
        return Problem{
            Reason::invalid_token,
            "The claims of " + in_quotes(name) + " match no token of the store " +
                shown(chosen.value_or(std::string(fsm::default_store_name))) +
                ". Choose another store, or ask an administrator to bind a token to them."};
    }
    if (matched.token->matches.size() > fsm::identity_matches_max) {
        return Problem{Reason::invalid_token,
                       "The claims of " + in_quotes(name) + " match more than " +
                           std::to_string(fsm::identity_matches_max) + " tokens."};
    }
    return matched;
}

Problem problem_of(const JwtVerdict& verdict) {
    if (verdict.kind == JwtVerdict::Kind::refused) {
        return {Reason::invalid_token, verdict.detail};
    }
    return passing(Reason::not_ready,
                   verdict.kind == JwtVerdict::Kind::unavailable
                       ? verdict.detail
                       : "This node is still fetching the keys of the JWT's issuer; retry.");
}

// It polls, so that the issuers' thread never refers to a gateway that may have stopped.
Awaitable<bool> Service::wait_for_issuer(const Context& context, const std::atomic<bool>& is_done,
                                         std::chrono::steady_clock::time_point deadline) {
    Timer timer(executor_);
    while (!is_done && !is_draining() && !context.is_client_gone &&
           std::chrono::steady_clock::now() < deadline) {
        timer.expires_after(std::chrono::milliseconds(10));
        co_await timer.async_wait(as_value);
    }
    co_return is_done.load();
}

Task Service::verify_jwt(Context& context) {
    const auto deadline =
        std::chrono::steady_clock::now() + std::chrono::milliseconds(timeout_ms(context));
    const std::string text = context.caller.unverified_jwt();
    const auto verify = [&] { return options_.issuers->verify(text); };
    JwtVerdict verdict = co_await verifier_.run(true, verify);
    while (verdict.kind == JwtVerdict::Kind::fetching &&
           std::chrono::steady_clock::now() < deadline) {
        const bool is_fetched = co_await wait_for_issuer(context, *verdict.is_fetched, deadline);
        if (!is_fetched) {
            break;
        }
        verdict = co_await verifier_.run(true, verify);
    }
    context.caller.set_verdict(text, verdict, view_.tokens);
}

}  // namespace cairn::server
