#include "server/service/service.h"

#include <algorithm>
#include <chrono>
#include <ctime>
#include <set>
#include <string>

#include "fsm/command.h"
#include "fsm/etcd/leases.h"
#include "fsm/write_engine.h"
#include "server/base/byte_size.h"
#include "server/base/clock.h"
#include "server/base/name_check.h"
#include "server/base/printable.h"
#include "server/service/passwords/bcrypt.h"

namespace cairn::server {
namespace {

// The limits of a token's grants bound the length of the result.
std::string readable_prefixes_text(const fsm::Token& token) {
    std::set<std::string_view> prefixes;
    for (const fsm::Grant& grant : token.grants) {
        if (fsm::takes_prefix(grant.access)) {
            prefixes.insert(grant.prefix);
        }
    }
    std::string list;
    for (const std::string_view prefix : prefixes) {
        list += (list.empty() ? "" : ", ") + in_quotes(prefix);
    }
    return list.empty() ? "It can't read any names."
                        : "It can read names that start with " + list + ".";
}

Problem forbidden_use(const fsm::Token& token, const fsm::NameUse& use) {
    const bool is_read = use.access == fsm::Access::read;
    const bool is_prefix = use.extent == fsm::NameUse::Extent::prefix;
    std::string detail =
        std::string(token.user ? "Your roles don't allow " : "Your token doesn't allow ") +
        (is_read ? "reading " : "writing ") + (is_prefix ? "all names that start with " : "") +
        shown(use.common_prefix()) + ".";
    if (is_read && is_prefix && !token.user) {
        detail += " " + readable_prefixes_text(token);
    }
    return {Reason::not_permitted, std::move(detail)};
}

bool has_chosen_store_without_tokens(const Caller& caller) {
    const auto chosen = caller.access().find(caller.chosen_store().value_or(""));
    return chosen && !chosen->tokens;
}

}  // namespace

NodeWait::NodeWait(Service& service, Context& call_context, std::shared_ptr<Request> asked)
    : context(call_context), request(std::move(asked)), done(service.executor()) {
    context.wait = this;
    request->on_done = [this, &service] { service.on_answered(*this); };
}

NodeWait::~NodeWait() {
    context.wait = nullptr;
    request->on_done = nullptr;
}

std::shared_ptr<Service> Service::start(const Executor& executor, Backend& backend,
                                        const ServiceOptions& options) {
    auto service = std::make_shared<Service>(executor, backend, options);
    spawn(executor, sweep(service), "service sweeper");
    spawn(executor, serve_charges(service), "charges");
    return service;
}

Service::Service(const Executor& executor, Backend& backend, const ServiceOptions& options)
    : executor_(executor),
      backend_(backend),
      view_(backend.view()),
      options_(options),
      auditor_(executor, options.audit_log, view_),
      charges_(options.charges, [this] { has_charges_.notify(); }),
      has_charges_(executor),
      worker_(executor),
      hasher_(executor),
      verifier_(executor),
      sweep_timer_(executor) {}

Task Service::sweep(std::shared_ptr<Service> self) {
    Service& service = *self;
    std::chrono::steady_clock::time_point sweep_at{};
    std::uint64_t reviewed_tokens = 0;  // TokenView::version()
    while (!service.is_stopped_) {
        const auto now = std::chrono::steady_clock::now();
        if (now >= sweep_at) {
            sweep_at = now + std::chrono::milliseconds(service.options_.sweep_interval_ms);
            service.pool().set_freed_bytes(service.view_.freed_bytes);
            // Streams and waits then find out that their JWT has expired, as after a revocation.
            if (service.options_.issuers && service.options_.issuers->take_lapse()) {
                service.view_.tokens.raise_version();
            }
            for (auto& [store, hub] : service.hubs_) {
                hub.tick(now);
            }
            // A store without listeners needs no reads that show its freshness.
            std::erase_if(service.hubs_, [](const auto& each) { return each.second.is_unused(); });
        } else {
            for (auto& [store, hub] : service.hubs_) {
                hub.beat(now);
            }
        }
        if (const std::uint64_t tokens = service.view_.tokens.version();
            std::exchange(reviewed_tokens, tokens) != tokens) {
            service.review_waits();
        }
        std::chrono::milliseconds beat_interval = Subscription::beat_interval_max;
        for (const auto& [store, hub] : service.hubs_) {
            beat_interval = std::min(beat_interval, hub.beat_interval());
        }
        service.sweep_timer_.expires_at(std::min(sweep_at, now + beat_interval));
        co_await service.sweep_timer_.async_wait(as_value);
    }
}

Task Service::serve_charges(std::shared_ptr<Service> self) {
    Timer pause(self->executor_);
    while (!self->is_stopped_) {
        if (self->charges_.serve(std::chrono::steady_clock::now())) {
            pause.expires_after(std::chrono::milliseconds(1));
            co_await pause.async_wait(as_value);
        } else {
            co_await self->has_charges_.wait();
        }
    }
}

void Service::count(Context& context, const Claim& claim, RequestEnd end) const {
    const Caller& caller = context.caller;
    const std::int64_t last_used_s = open_account(context)->activity.last_used_s();
    // An operator must see that a bound token is in use. Once a second is enough for that.
    if (caller.token() != nullptr && caller.token()->bound && last_used_s != std::time(nullptr)) {
        const fsm::StoreId home = caller.is_tenant() ? caller.store_id() : fsm::default_store_id;
        for (const std::shared_ptr<const fsm::Token>& token : *caller.token()->bound) {
            pool()
                .account_of(token->id, home)
                ->activity.note_use(context.address, true, current_period());
        }
    }
    count_request(context, claim, end, busy_names_);
}

std::optional<Problem> Service::authorize(Context& context, const Claim& claim) const {
    Caller& caller = context.caller;
    caller.refresh(view_.tokens);
    if (claim.who == Claim::Who::anybody && !caller.has_wrong_store()) {
        return std::nullopt;
    }
    if (!caller.is_admitted()) {
        return caller.refusal();
    }
    // A store trusts every command that comes from outside, so this is the only check.
    if (caller.is_visitor() && !caller.is_cluster_administrator() &&
        claim.who != Claim::Who::backup && claim.who != Claim::Who::cluster_backup) {
        return Problem{Reason::not_permitted, "Your token only allows backups of this store."};
    }
    if (claim.who == Claim::Who::cluster_backup && !caller.may_back_up_all_stores()) {
        return Problem{Reason::not_permitted,
                       "Your token doesn't allow backups of all stores; create one with cairn "
                       "token create NAME --backup --all-stores."};
    }
    if (claim.who == Claim::Who::administrator && !caller.allows(fsm::Access::admin)) {
        return Problem{Reason::not_permitted, "Only tokens of administrators allow this."};
    }
    if (claim.who == Claim::Who::cluster && !caller.is_cluster_administrator()) {
        return Problem{Reason::not_permitted,
                       caller.is_tenant()
                           ? "Only tokens of the cluster's administrators allow this."
                           : "Only tokens of administrators allow this."};
    }
    if (claim.who == Claim::Who::backup && !caller.allows(fsm::Access::backup)) {
        return Problem{Reason::not_permitted,
                       "Only tokens of administrators and tokens for backups allow this."};
    }
    if (claim.who == Claim::Who::writer && !fsm::may_grant_leases(caller.token())) {
        return Problem{Reason::not_permitted, "Your token doesn't allow writing."};
    }
    for (const fsm::NameUse& use : claim.uses) {
        if (!caller.allows(use)) {
            return forbidden_use(*caller.token(), use);
        }
    }
    return std::nullopt;
}

std::optional<Problem> Service::admit(Context& context, const Claim& claim) const {
    if (auto problem = authorize(context, claim)) {
        return problem;
    }
    if (is_stopped_) {
        return problem_of(Failure::draining, {}, view_.leader.load(), claim.is_change);
    }
    return auditor_.refusal(claim);
}

Awaitable<std::optional<Problem>> Service::readmit(Context& context, const Claim& claim) {
    const Caller& caller = context.caller;
    // A token's rights rarely grow, so without a leader its refusal stands.
    const bool is_user = caller.as_user() != nullptr;
    std::optional<Problem> problem;
    if (is_user || view_.leader.load() != 0) {
        const fsm::StoreId home = caller.is_tenant() ? caller.store_id() : fsm::default_store_id;
        problem = co_await confirm_tokens(context, home);
    }
    co_return problem&& is_user ? std::move(problem) : admit(context, claim);
}

std::optional<Problem> Service::changed_rights_problem(const fsm::SharedRights& rights,
                                                       const Caller& caller) {
    if (caller.token() != nullptr && *caller.token()->rights == *rights) {
        return std::nullopt;
    }
    return passing(Reason::not_ready, "Your rights have changed during the request; retry.");
}

void Service::complete_write(Write& write, const Context& context, const Claim& claim,
                             fsm::TokenId sender) const {
    if (sender != 0) {
        fsm::append_sender(sender, write.command);
        if (context.caller.identity()) {
            fsm::append_identity(*context.caller.identity(), write.command);
        }
    } else if (!claim.store && context.caller.token() != nullptr) {
        fsm::append_administrator(context.caller.author(), write.command);
    }
    write.request_id = context.request_id;
    write.trace_id = context.trace_id;
}

const SharedAccount& Service::open_account(Context& context) const {
    const Caller& caller = context.caller;
    if (context.account && context.account->user == context.user() &&
        context.account->store == caller.store_id()) {
        return context.account;
    }
    context.account = pool().account_of(context.user(), caller.store_id());
    if (caller.is_admitted()) {
        pool().set_store_count(view_.tokens.state()->stores.size());
        context.account->is_only_user =
            caller.is_tenant() && caller.store().tokens->size() == 1 && !caller.identity();
    }
    return context.account;
}

std::size_t Service::needed_for_answer(const Context& context) const {
    const AnswerRoom& room = context.room;
    const std::size_t bytes_max =
        room.formatted_bytes_max != 0 ? room.formatted_bytes_max : fsm::returned_bytes_max;
    return room.factor *
           std::min(context.receipt.answer_bytes, std::max(bytes_max, options_.max_value_bytes));
}

bool Service::has_room_for_answer(Context& context) const {
    WaitingCharge* const charge = context.room.charge;
    const std::size_t bytes = needed_for_answer(context);
    if (charge == nullptr || bytes <= call_charge_bytes) {
        return true;
    }
    charge->set_account(context.account);
    // Small answers don't wait behind the large ones of their own account.
    if (context.receipt.answer_bytes <= small_buffer_bytes_max &&
        !context.account->is_over(Use::call)) {
        charge->set(bytes);
    }
    return charge->try_take(bytes);
}

Problem Service::no_room(bool may_be_applied) {
    Problem problem = passing(Reason::overloaded, too_much_buffered);
    if (may_be_applied) {
        problem.detail =
            "This node had no memory for the large result. The write may have been applied.";
        problem.outcome = Outcome::unknown;
    }
    return problem;
}

std::optional<Problem> Service::conclude(NodeWait& wait, const Claim& claim) const {
    Receipt& receipt = wait.context.receipt;
    const Request& request = *wait.request;
    if (!wait.is_answered) {
        receipt.served.emplace();
        Problem problem = problem_of(Failure::draining, {}, view_.leader.load(), claim.is_change);
        problem.outcome = claim.is_change ? Outcome::unknown : Outcome::none;
        return problem;
    }
    receipt.served = request.served;
    // A token that was revoked while the node worked on a read must not see the result.
    if (auto problem = claim.is_change && request.failure != Failure::draining
                           ? std::nullopt
                           : authorize(wait.context, claim)) {
        return problem;
    }
    if (request.failure != Failure::none) {
        return problem_of(request.failure, request.error, view(wait.context).leader.load(),
                          claim.is_change);
    }
    if (request.is_dropped) {
        return no_room(claim.is_change);
    }
    receipt.answer_bytes = request.answer_bytes();
    return std::nullopt;
}

Problem Service::with_reached_limit(Problem problem, const Context& context) const {
    if (!std::exchange(problem.lacks_limit, false)) {
        return problem;
    }
    const std::uint64_t quota_bytes = view(context).nearer_quota_bytes;
    if (quota_bytes == 0 && view_.tokens.state()->stores.size() > 1) {
        problem.detail =
            "The cluster is full. All stores together have reached --max-data-bytes. An "
            "administrator can raise that limit or free some memory; cairn store list shows the "
            "size of each store.";
        return problem;
    }
    problem.detail += quota_bytes == 0
                          ? " It has reached --max-data-bytes. Delete values, or raise that limit;"
                          : " It has reached its quota of " + byte_size_text(quota_bytes) +
                                ". Delete values, or ask an administrator for a higher quota;";
    problem.detail += " cairn usage and GET /v1/usage show what fills the store.";
    return problem;
}

StreamHub& Service::hub_of(const Caller& caller) {
    const auto [found, is_new] =
        hubs_.try_emplace(caller.store_id(), backend_, options_.streams, pool(), charges_,
                          statistics_->streams, system_clock(), caller.store().view);
    if (is_new) {
        found->second.beat(std::chrono::steady_clock::now());  // sets the hub's time
    }
    return found->second;
}

std::size_t Service::stream_count() const {
    std::size_t streams = 0;
    for (const auto& [store, hub] : hubs_) {
        streams += hub.size();
    }
    return streams;
}

Awaitable<Result<std::unique_ptr<Subscription>>> Service::subscribe(Context& context,
                                                                    StreamRequest request) {
    context.receipt = {};
    if (!is_name(request.name, request.prefix)) {
        co_return invalid(name_rule);
    }
    const Claim claim{.uses = {request.needed_right()}, .name = request.name};
    std::optional<Problem> refusal = admit(context, claim);
    if (may_be_outdated(refusal, context.caller)) {
        refusal = co_await readmit(context, claim);
    }
    if (refusal) {
        std::optional<Problem> unaudited =
            co_await settle(context, claim.name, end_of(refusal->reason), false);
        co_return std::move(unaudited ? *unaudited : *refusal);
    }
    std::shared_ptr<Caller>& subscriber = context.subscriber;
    if (!subscriber || !subscriber->is_same_as(context.caller)) {
        subscriber = std::make_shared<Caller>(context.caller);
    }
    std::unique_ptr<Subscription> subscription =
        hub_of(context.caller).subscribe(std::move(request), subscriber, open_account(context));
    count(context, {.uses = {{fsm::Access::read, claim.name}}},
          subscription ? RequestEnd() : end_of(Reason::overloaded));
    if (!subscription) {
        Problem problem =
            passing(Reason::too_many_streams,
                    "This node has too many streams; close some of yours, or use another node.");
        problem.leader = view(context).leader.load();
        co_return problem;
    }
    co_return subscription;
}

Awaitable<Result<ClientReport>> Service::report_clients(Context& context) {
    context.receipt = {};
    const Claim claim{.who = Claim::Who::administrator};
    std::optional<Problem> refusal = authorize(context, claim);
    if (may_be_outdated(refusal, context.caller)) {
        refusal = co_await readmit(context, claim);
    }
    if (refusal) {
        std::optional<Problem> unaudited =
            co_await settle(context, {}, end_of(refusal->reason), false);
        co_return std::move(unaudited ? *unaudited : *refusal);
    }
    count(context, {}, {});
    constexpr std::size_t few_accounts_max = 2'000;  // about a millisecond
    const auto make = [this, caller = context.caller] {
        return make_client_report(*options_.pool, *options_.busy_names, caller);
    };
    co_return co_await worker_.run(pool().accounts().size() > few_accounts_max, make);
}

Awaitable<std::optional<Problem>> Service::confirm(Context& context) {
    Caller& caller = context.caller;
    if (is_stopped_) {
        co_return problem_of(Failure::draining, {}, view_.leader.load(), false);
    }
    if (caller.needs_verification()) {
        co_await verify_jwt(context);
    }
    // Nobody can guess a JWT, so a wrong one isn't throttled.
    if (caller.has_invalid_jwt()) {
        statistics_->wrong_tokens.add();
    }
    if (is_stopped_ || caller.has_invalid_jwt() ||
        (caller.has_sent_jwt() && !caller.needs_confirmation())) {
        co_return std::nullopt;
    }
    const auto asked = std::make_shared<Asked<ConfirmTokens>>(
        ConfirmTokens{.of_all_stores = !caller.has_wrong_store()});
    NodeWait wait(*this, context, asked);
    submit(asked, wait);
    co_await wait.done.wait();
    caller.refresh(view_.tokens);
    // One store without a leader must not hold up a new token of another.
    if (!caller.needs_confirmation()) {
        co_return std::nullopt;
    }
    // An error means that a store is lost, and all others are confirmed. Only a restore ends
    // that, so a client with a password must sign in again, unless it names such a store.
    if (wait.is_answered && !asked->error.empty() && caller.state() == Caller::State::unknown &&
        caller.has_sent_sign_in_token() && !has_chosen_store_without_tokens(caller)) {
        statistics_->wrong_tokens.add();
        co_return invalid_token();
    }
    if (caller.is_undecided() && (!wait.is_answered || asked->error.empty())) {
        co_return caller.refusal();
    }
    const Failure failure = wait.is_answered ? asked->failure : Failure::draining;
    if (failure != Failure::none && !caller.has_void_token()) {
        co_return problem_of(failure, wait.is_answered ? asked->error : "", view_.leader.load(),
                             false);
    }
    co_return caller.has_wrong_store() ? std::nullopt : count_wrong_token(context);
}

Awaitable<std::optional<Problem>> Service::confirm_tokens(Context& context, fsm::StoreId store,
                                                          ConfirmTokens query) {
    if (is_stopped_) {
        co_return problem_of(Failure::draining, {}, view_.leader.load(), false);
    }
    const auto asked = std::make_shared<Asked<ConfirmTokens>>(query);
    asked->store = store;
    NodeWait wait(*this, context, asked);
    submit(asked, wait);
    co_await wait.done.wait();
    context.caller.refresh(view_.tokens);
    if (!wait.is_answered) {
        co_return problem_of(Failure::draining, {}, view_.leader.load(), false);
    }
    co_return asked->failure == Failure::none
        ? std::nullopt
        : std::optional(problem_of(asked->failure, asked->error, view_.leader.load(), false));
}

// A token from a password is never throttled, because clients sign in again only after the response
// that their token is invalid.
std::optional<Problem> Service::count_wrong_token(const Context& context) const {
    statistics_->wrong_tokens.add();
    if (context.caller.has_sent_sign_in_token() ||
        options_.wrong_tokens->admits(context.address_key, std::chrono::steady_clock::now())) {
        return std::nullopt;
    }
    Problem problem =
        passing(Reason::too_many_attempts,
                "There were too many requests with an invalid token from your address.");
    problem.outcome = Outcome::not_applied;
    return problem;
}

Awaitable<std::optional<Problem>> Service::settle(Context& context, std::string_view name,
                                                  RequestEnd end, bool is_change) {
    const Claim claim{.is_change = is_change, .name = std::string(name)};
    count(context, claim, end);
    if (std::exchange(context.receipt.is_settled, true) || !auditor_.is_due(claim, end)) {
        co_return std::nullopt;
    }
    // Only a call can change something.
    co_return co_await auditor_.write(context, claim, end.status, /*has_no_effect=*/true, worker_);
}

Awaitable<Result<std::string>> Service::hash_password(std::string password, std::string old_hash) {
    constexpr std::size_t waiting_hashes_max = 256;
    if (waiting_hashes_ == waiting_hashes_max) {
        co_return passing(Reason::not_ready,
                          "This node is busy with other passwords; retry, or use another node.");
    }
    const auto run = [&]() -> Result<std::string> {
        if (is_stopped_) {
            return problem_of(Failure::draining, {}, 0, false);
        }
        if (!old_hash.empty() && bcrypt(password, old_hash) == old_hash) {
            return old_hash;
        }
        const std::optional<std::string> salt = bcrypt_salt(bcrypt_default_cost);
        std::optional<std::string> hash = salt ? bcrypt(password, *salt) : std::nullopt;
        return hash ? Result<std::string>(std::move(*hash))
                    : passing(Reason::not_ready, bcrypt_is_missing);
    };
    ++waiting_hashes_;
    Result<std::string> hash = co_await hasher_.run(true, run);
    --waiting_hashes_;
    co_return hash;
}

void Service::on_answered(NodeWait& wait) {
    wait.is_answered = true;
    wait.unlink();
    if (answered_.empty()) {
        net::post(executor_, [this, owner = weak_from_this().lock()] { resume_answered(); });
    }
    answered_.push_back(wait);
}

void Service::resume_answered() {
    AutoUnlinkList<NodeWait> due;
    due.swap(answered_);
    while (!due.empty()) {
        NodeWait& wait = due.front();
        due.pop_front();
        wait.done.resume();
    }
}

void Service::stop() {
    if (is_stopped_.exchange(true)) {
        return;
    }
    is_draining_ = true;
    waits_.splice(waits_.begin(), answered_);
    while (!waits_.empty()) {
        NodeWait& wait = waits_.front();
        waits_.pop_front();
        wait.request->on_done = nullptr;
        wait.done.notify();
    }
    for (auto& [store, hub] : hubs_) {
        hub.stop();
    }
    charges_.cancel_all();
    has_charges_.notify();
    worker_.stop();
    hasher_.stop();
    verifier_.stop();
    sweep_timer_.cancel();
}

}  // namespace cairn::server
