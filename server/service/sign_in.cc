#include "server/service/sign_in.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <optional>
#include <utility>

#include "server/base/token_text.h"
#include "server/service/identities.h"
#include "server/service/user_calls.h"

namespace cairn::server {
namespace {

Problem wrong_password(fsm::Refusal refusal = fsm::Refusal::wrong_password) {
    return {.reason = Reason::invalid_password,
            .detail = "The user name or the password is wrong.",
            .refusal = refusal};
}

// The command line stays with a node that is only busy, and leaves one that delays it.
Problem unchecked(PasswordVerdict::Kind verdict) {
    if (verdict == PasswordVerdict::Kind::delayed) {
        return passing(Reason::not_ready,
                       "Other sign-ins or wrong passwords have delayed this one; retry with a "
                       "longer timeout, or use another node.");
    }
    Problem problem = passing(
        Reason::overloaded, "This node is busy with other sign-ins; retry with a longer timeout.");
    problem.failure = Failure::overloaded;
    return problem;
}

bool passes_with_a_leader(Failure failure) {
    return failure == Failure::no_leader || failure == Failure::dropped ||
           failure == Failure::interrupted || failure == Failure::unknown ||
           failure == Failure::timeout;
}

// The steps of sign_in().
class PasswordSignIn {
 public:
    PasswordSignIn(Service& service, Context& context, std::string name, std::string password,
                   SignInWait wait)
        : service_(service),
          context_(context),
          caller_(context.caller),
          name_(std::move(name)),
          password_(std::move(password)),
          wait_(wait) {}

    Awaitable<Result<std::string>> run();
    // The name for the audit log. It is empty for an unknown one, which may be a mistyped password.
    std::string_view audited_name() const { return is_name_known_ ? name_ : std::string_view(); }

 private:
    using Clock = std::chrono::steady_clock;

    // Returns false if the sign-in must end instead.
    Awaitable<bool> pause(Clock::duration time);
    Awaitable<Result<std::string>> try_once();
    // These two return nullopt unless the password is a valid token.
    std::optional<Result<std::string>> result_for_token() const;
    Awaitable<std::optional<Result<std::string>>> try_new_token();
    Awaitable<std::optional<Problem>> confirm_users();
    PasswordAttempt make_attempt();
    Awaitable<PasswordVerdict> check(const PasswordAttempt& attempt);
    // Returns none if the password or its token has changed meanwhile.
    Awaitable<std::optional<Result<std::string>>> try_password();
    Awaitable<Problem> problem_for(PasswordVerdict::Kind verdict);

    Service& service_;
    Context& context_;
    Caller& caller_;
    const std::string name_;
    const std::string password_;
    const SignInWait wait_;
    std::string signed_in_hash_;  // the hash of the valid token that came with the request, if any
    bool is_name_known_ = false;
    bool takes_password_ = true;
};

Awaitable<Result<std::string>> PasswordSignIn::run() {
    caller_.refresh(service_.view().tokens);
    signed_in_hash_ = caller_.token() != nullptr ? caller_.token()->hash : "";
    service_.identify(caller_, password_);
    const std::chrono::milliseconds timeout(service_.timeout_ms(context_));
    const Clock::time_point give_up_at =
        wait_.needs_leader ? std::min(wait_.deadline, Clock::now() + timeout) : wait_.deadline;
    while (true) {
        Result<std::string> token = co_await try_once();
        if (token || !passes_with_a_leader(token.error().failure)) {
            co_return token;
        }
        const bool goes_on = co_await pause(std::chrono::milliseconds(200));
        if (service_.is_draining()) {
            co_return problem_of(Failure::draining, {}, 0, false);
        }
        const auto left = std::chrono::ceil<std::chrono::milliseconds>(give_up_at - Clock::now());
        if (!goes_on || left.count() <= 0) {
            co_return token;
        }
        context_.timeout_ms = static_cast<int>(std::min(left, timeout).count());
        context_.receipt.is_settled = false;  // the audit log still needs the final result
    }
}

Awaitable<bool> PasswordSignIn::pause(Clock::duration time) {
    Timer timer(service_.executor(), std::min(Clock::now() + time, wait_.deadline));
    co_await timer.async_wait(as_value);
    co_return !context_.is_client_gone && !service_.is_draining() && Clock::now() < wait_.deadline;
}

Awaitable<Result<std::string>> PasswordSignIn::try_once() {
    constexpr int rounds_max = 3;
    for (int round = 0; round < rounds_max; ++round) {
        if (caller_.token() != nullptr) {
            co_return *result_for_token();
        }
        // An old password must fail on every node. The response "authentication is not enabled"
        // must be current too, because the client then sends no token to any node.
        if (std::optional<Problem> problem = co_await confirm_users()) {
            co_return std::move(*problem);
        }
        std::optional<Result<std::string>> result = result_for_token();
        if (!result) {
            result = co_await try_password();
        }
        if (result && !*result && caller_.needs_confirmation()) {
            std::optional<Result<std::string>> as_token = co_await try_new_token();
            co_return std::move(as_token ? *as_token : *result);
        }
        if (result) {
            co_return std::move(*result);
        }
    }
    co_return passing(Reason::not_ready, "The password is being changed; retry.");
}

std::optional<Result<std::string>> PasswordSignIn::result_for_token() const {
    if (caller_.state() == Caller::State::unknown) {
        return std::nullopt;
    }
    if (std::optional<Problem> refusal = caller_.refusal()) {
        return std::move(*refusal);
    }
    if (caller_.state() == Caller::State::anyone) {
        return Problem{
            .reason = Reason::wrong_state,
            .detail = "This cluster needs no credentials, so there is nothing to sign in to.",
            .refusal = fsm::Refusal::auth_not_enabled};
    }
    return password_;
}

bool has_enabled_users(const AccessState& access) {
    return std::ranges::any_of(access.stores, [](const auto& store) {
        return store->tokens && store->tokens->users().is_enabled();
    });
}

// Checks whether the password is a token that this node doesn't know yet. That queries every store,
// so it comes last. In a cluster without users, it also throttles wrong attempts.
Awaitable<std::optional<Result<std::string>>> PasswordSignIn::try_new_token() {
    const bool has_users = has_enabled_users(caller_.access());
    if (has_users && !is_token_text(password_) && !caller_.has_sent_jwt()) {
        co_return std::nullopt;
    }
    std::optional<Problem> problem = co_await service_.confirm(context_);
    if (problem && problem->status() != 401 &&
        !(has_users && problem->reason == Reason::too_many_attempts)) {
        co_return std::move(*problem);
    }
    co_return result_for_token();
}

Awaitable<std::optional<Problem>> PasswordSignIn::confirm_users() {
    std::optional<Problem> problem =
        co_await service_.confirm_tokens(context_, fsm::default_store_id);
    const std::shared_ptr<const VisibleStore> chosen =
        caller_.access().find(caller_.chosen_store().value_or(""));
    if (!problem && chosen && chosen->view->id != fsm::default_store_id) {
        problem = co_await service_.confirm_tokens(context_, chosen->view->id);
    }
    co_return problem;
}

PasswordAttempt PasswordSignIn::make_attempt() {
    const auto find_in = [this](const std::shared_ptr<const VisibleStore>& store) {
        return store && store->tokens ? store->tokens->find_user(name_) : nullptr;
    };
    const std::shared_ptr<const VisibleStore> cluster =
        caller_.access().find(fsm::default_store_name);
    std::shared_ptr<const VisibleStore> store =
        caller_.chosen_store() ? caller_.access().find(*caller_.chosen_store()) : cluster;
    if (const fsm::Token* const administrator = find_in(cluster);
        find_in(store) == nullptr && administrator != nullptr &&
        administrator->allows(fsm::Access::admin)) {
        store = cluster;
    }
    PasswordAttempt attempt{
        .name = name_, .password = password_, .address_key = context_.address_key};
    const fsm::Token* const owner = find_in(store);
    is_name_known_ = owner != nullptr;
    // An unknown name has the limits that it would have in the chosen store.
    attempt.store_name =
        owner != nullptr ? store->name : caller_.chosen_store().value_or(cluster->name);
    if (owner == nullptr) {
        return attempt;
    }
    takes_password_ = owner->user->takes_password;
    attempt.store = store->view->id;
    attempt.user = owner->id;
    attempt.password_hash = owner->user->password_hash;
    attempt.users_revision = store->tokens->users().revision();
    if (const fsm::Token* const token = store->tokens->password_token_of(owner->id)) {
        attempt.is_signed_in = token->hash == signed_in_hash_;
        attempt.token_salt = token->salt;
        attempt.token_hash = token->hash;
    }
    return attempt;
}

// Polls, so that the queue's threads never refer to a gateway that may have stopped.
Awaitable<PasswordVerdict> PasswordSignIn::check(const PasswordAttempt& attempt) {
    using namespace std::chrono_literals;
    PasswordQueue& queue = *service_.options().passwords;
    const Clock::time_point began = Clock::now();
    const std::shared_ptr<PasswordQueue::Ticket> ticket = queue.submit(attempt, began);
    for (bool goes_on = true; !ticket->is_done;) {
        if (!goes_on) {
            co_return PasswordVerdict{queue.withdraw(ticket)};
        }
        goes_on =
            co_await pause(std::clamp<Clock::duration>((Clock::now() - began) / 4, 5ms, 250ms));
    }
    co_return std::move(ticket->verdict);
}

Awaitable<std::optional<Result<std::string>>> PasswordSignIn::try_password() {
    if (!has_enabled_users(caller_.access())) {
        co_return wrong_password();
    }
    const PasswordAttempt attempt = make_attempt();
    PasswordVerdict verdict = co_await check(attempt);
    caller_.refresh(service_.view().tokens);
    if (const PasswordAttempt current = make_attempt();
        current.password_hash != attempt.password_hash ||
        (!attempt.token_hash.empty() && current.token_hash != attempt.token_hash)) {
        co_return std::nullopt;
    }
    if (verdict.kind != PasswordVerdict::Kind::right) {
        co_return co_await problem_for(verdict.kind);
    }
    if (attempt.token_salt.empty()) {
        WriteUsers write{.sign_in_store = attempt.store};
        write.command.set_action(v1::UserCommand::SIGN_IN);
        write.command.set_user(name_);
        write.command.set_password_hash(attempt.password_hash);
        write.command.set_token_hash(token_hash(verdict.token));
        write.command.set_salt(verdict.salt);
        const Result<EtcdWritten> written = co_await service_.call(context_, std::move(write));
        if (!written && written.error().refusal == fsm::Refusal::wrong_password) {
            co_return std::nullopt;
        }
        if (!written) {
            co_return written.error();
        }
    }
    co_return std::move(verdict.token);
}

Awaitable<Problem> PasswordSignIn::problem_for(PasswordVerdict::Kind verdict) {
    if (verdict == PasswordVerdict::Kind::no_bcrypt) {
        co_return passing(Reason::not_ready, bcrypt_is_missing);
    }
    if (verdict != PasswordVerdict::Kind::wrong) {
        // A client that retries at once would otherwise keep the gateway busy.
        co_await pause(std::chrono::milliseconds(100));
    }
    if (verdict == PasswordVerdict::Kind::busy || verdict == PasswordVerdict::Kind::delayed) {
        co_return service_.is_draining() ? problem_of(Failure::draining, {}, 0, false)
                                         : unchecked(verdict);
    }
    service_.statistics()->wrong_tokens.add();
    co_return wrong_password(takes_password_ ? fsm::Refusal::wrong_password
                                             : fsm::Refusal::user_without_password);
}

}  // namespace

Awaitable<Result<std::string>> sign_in(Service& service, Context& context, std::string name,
                                       std::string password, SignInWait wait) {
    context.receipt = {};
    PasswordSignIn steps(service, context, std::move(name), std::move(password), wait);
    Result<std::string> token = co_await steps.run();
    if (token) {
        // The response's header and the logs need the new identity.
        service.identify(context.caller, *token);
    }
    const RequestEnd end = token ? RequestEnd() : end_of(token.error().reason);
    if (std::optional<Problem> unaudited =
            co_await service.settle(context, steps.audited_name(), end, false)) {
        co_return std::move(*unaudited);
    }
    co_return token;
}

Awaitable<Result<NewToken>> sign_in(Service& service, Context& context, CodeRequest request,
                                    SignInWait wait) {
    context.receipt = {};
    service.identify(context.caller, std::nullopt);
    if (context.caller.state() == Caller::State::anyone) {
        co_return Problem{Reason::wrong_state,
                          "This cluster needs no credentials, so there is nothing to sign in to."};
    }
    if (!service.options().issuers) {
        co_return invalid("This node has no issuers; start it with --issuers.");
    }
    request.address_key = context.address_key;
    const std::shared_ptr<const Redemption> redemption =
        service.options().issuers->redeem(std::move(request));
    const bool is_done =
        co_await service.wait_for_issuer(context, redemption->is_done, wait.deadline);
    if (!is_done) {
        co_return passing(Reason::not_ready, "The issuer did not respond in time; sign in again.");
    }
    if (!redemption->verdict.jwt) {
        co_return problem_of(redemption->verdict);
    }
    // The sign-in keeps the tokens that match now, so this node must know all of them.
    const std::shared_ptr<const VisibleStore> chosen =
        context.caller.access().find(context.caller.chosen_store().value_or(""));
    std::optional<Problem> problem =
        co_await service.confirm_tokens(context, fsm::default_store_id);
    if (!problem && chosen) {
        problem = co_await service.confirm_tokens(context, chosen->view->id);
    }
    if (problem) {
        co_return std::move(*problem);
    }
    const Result<MatchedIdentity> matched = match_identity(
        context.caller.access(), context.caller.chosen_store(), *redemption->verdict.jwt);
    if (!matched) {
        co_return matched.error();
    }
    CreateSignIn call{{.token = *matched->token}, matched->home->view->id};
    co_return co_await service.call(context, std::move(call));
}

}  // namespace cairn::server
