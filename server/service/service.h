// The only way from a front end to the node. Whatever must hold for every request is here, once:
// rights, the audit log, deadlines and cancellation.
//
// One service belongs to one gateway thread. A coroutine can't abandon what it awaits, so a call
// always runs to its end and gets its line in the audit log, even if its connection is gone. Front
// ends keep the service alive while they use it. After stop() it doesn't use the backend any more,
// only its NodeView.
#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>
#include <climits>
#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <type_traits>
#include <utility>

#include "server/base/auto_unlink_hook.h"
#include "server/base/coroutine.h"
#include "server/base/worker.h"
#include "server/identity/issuers.h"
#include "server/observe/gateway_statistics.h"
#include "server/service/auditor.h"
#include "server/service/call.h"
#include "server/service/client_report.h"
#include "server/service/passwords/password_queue.h"
#include "server/service/rate_limit.h"
#include "server/service/stream_hub.h"
#include "server/service/value_calls.h"
#include "server/store/backend.h"

namespace cairn::server {

inline constexpr std::string_view too_much_buffered =
    "This node has no room for more large requests and unread responses of this client; send fewer "
    "at once.";

inline constexpr std::string_view bcrypt_is_missing =
    "This node can't check passwords, because it lacks bcrypt; install libxcrypt (libcrypt1 on "
    "Debian), and restart the node.";

struct ServiceOptions {
    // Any value of the allowed size fits, even escaped in JSON, where a byte has up to six.
    std::size_t body_bytes_max() const { return 6 * max_value_bytes + (std::size_t{64} << 10); }

    std::size_t max_value_bytes = std::size_t{1} << 20;
    int default_timeout_ms = 5000;
    bool lease_reads = false;              // otherwise Consistency::lease is linearizable
    int etcd_progress_interval_ms = 9000;  // of quiet watches with progress_notify
    int max_txn_ops = fsm::txn_ops_default;
    StreamLimits streams;
    std::shared_ptr<AuditLog> audit_log;  // null: none
    std::shared_ptr<Issuers> issuers;     // null: none
    // Of all services that have copies of these options. Valid tokens always work, so that a broken
    // program can't lock out others behind the same proxy.
    std::shared_ptr<RateLimit> wrong_tokens = std::make_shared<RateLimit>(20, 1);
    // Shared like `wrong_tokens`.
    std::shared_ptr<PasswordQueue> passwords = std::make_shared<PasswordQueue>();
    // Whether the node would serve clients if the cluster required no credentials.
    bool may_run_open = true;
    int sweep_interval_ms = 250;  // how soon long polls and streams notice that a token is gone
    std::shared_ptr<Pool> pool = std::make_shared<Pool>();  // of all services with such copies, too
    std::shared_ptr<AllBusyNames> busy_names = std::make_shared<AllBusyNames>();  // likewise
    ChargeQueueLimits charges = {};
};

class Service;

// A call while the node works on it. Internal to the service.
class NodeWait : public AutoUnlinkHook {
 public:
    NodeWait(Service& service, Context& call_context, std::shared_ptr<Request> asked);
    ~NodeWait();
    NodeWait(const NodeWait&) = delete;
    NodeWait& operator=(const NodeWait&) = delete;

    Context& context;
    const std::shared_ptr<Request> request;
    // The right that a long poll or a waiting write needs, until it is ended. It has views of the
    // request.
    std::optional<fsm::NameUse> awaited;
    Charge poll_charge{Use::long_poll};
    Charge command_charge{Use::call};  // of a waiting write
    Event done;
    bool is_answered = false;  // otherwise the request still belongs to the node
};

template <class Call>
using QueryOf =
    typename decltype(query_of(std::declval<Call&>(), std::declval<const Terms&>()))::value_type;

template <class Call>
using ResultOf =
    decltype(result_of(std::declval<const Call&>(), std::declval<typename QueryOf<Call>::Answer&>(),
                       std::declval<const Context&>()));

template <class CallResult>
RequestEnd end_of_call(const CallResult& result) {
    return result ? RequestEnd{.status = success_status(*result)} : end_of(result.error().reason);
}

class Service : public std::enable_shared_from_this<Service> {
 public:
    // The result has to be stopped; until then it keeps itself alive.
    static std::shared_ptr<Service> start(const Executor& executor, Backend& backend,
                                          const ServiceOptions& options);
    Service(const Executor& executor, Backend& backend, const ServiceOptions& options);

    // Makes one of the calls of value_calls.h, etcd_calls.h, token_calls.h, user_calls.h and
    // cluster_calls.h, and fills in context.receipt.
    template <class Call>
    Awaitable<ResultOf<Call>> call(Context& context, Call call);
    // A large transaction first needs the memory for its operations.
    Awaitable<Result<v1::TransactionOutput>> call(Context& context, Transact&& transaction);

    // The subscription may still be opening. It fails when the caller's token is gone. Waits only
    // for the audit log, if it is refused.
    Awaitable<Result<std::unique_ptr<Subscription>>> subscribe(Context& context,
                                                               StreamRequest request);

    // For administrators. It needs neither the Raft thread nor a line in the audit log, so that it
    // works under any load and can be polled.
    Awaitable<Result<ClientReport>> report_clients(Context& context);

    void identify(Caller& caller, std::optional<std::string_view> credentials) const {
        caller.identify(credentials, view_.tokens, options_.issuers.get());
    }
    // For a caller that needs_verification(). confirm() does it too.
    Task verify_jwt(Context& context);
    // Returns false if the deadline has passed first, the client is gone, or the node stops.
    Awaitable<bool> wait_for_issuer(const Context& context, const std::atomic<bool>& is_done,
                                    std::chrono::steady_clock::time_point deadline);

    // Sets and returns the account of the context's caller, who may have changed.
    const SharedAccount& open_account(Context& context) const;
    Pool& pool() const { return *options_.pool; }
    ChargeQueue& charges() { return charges_; }

    // For a caller in the state `unknown`, whose token may be newer than this node's state: asks
    // the cluster, and refreshes the caller. Returns a problem if the token remains in doubt, or
    // if its address has sent too many wrong ones.
    Awaitable<std::optional<Problem>> confirm(Context& context);

    // Makes sure that the node's tokens and users are current, and refreshes the caller.
    Awaitable<std::optional<Problem>> confirm_tokens(Context& context, fsm::StoreId store,
                                                     ConfirmTokens query = {});

    // For a request that the front end answers without a call, unless context.receipt is settled.
    // Returns a problem to answer with instead if its line is due and can't be written.
    Awaitable<std::optional<Problem>> settle(Context& context, std::string_view name,
                                             RequestEnd end, bool is_change);

    // Returns the hash to store for a new password. That is `old_hash`, which may be empty, if the
    // password is the same.
    Awaitable<Result<std::string>> hash_password(std::string password, std::string old_hash);

    // The client is gone: ends its long poll, sign-in, waiting write or waiting restore. Other
    // calls go on.
    void cancel(Context& context);
    // Ends long polls and waiting writes, now and from now on.
    void drain();
    // Ends all calls and subscriptions. The outcome of changes in progress is unknown.
    void stop();

    bool is_draining() const { return is_draining_ || view_.draining.load(); }
    int timeout_ms(const Context& context) const {
        return context.timeout_ms != 0 ? context.timeout_ms : options_.default_timeout_ms;
    }
    const ServiceOptions& options() const { return options_; }
    const NodeView& view() const { return view_; }
    // Returns the view of the caller's store, which is valid until the caller changes.
    const StoreView& view(const Context& context) const { return *context.caller.store().view; }
    const Executor& executor() const { return executor_; }
    Worker& worker() { return worker_; }
    const std::shared_ptr<GatewayStatistics>& statistics() const { return statistics_; }
    // See StreamHub::require_leader().
    void require_leader(const Context& context, NeedsLeader& stream) {
        if (!is_stopped_) {
            hub_of(context.caller).require_leader(stream);
        }
    }
    std::size_t stream_count() const;

 private:
    friend class NodeWait;

    // A round answers many calls, so one handler of the event loop resumes them all.
    void on_answered(NodeWait& wait);
    void resume_answered();
    // Returns the hub of the caller's store. A sweep removes it once it is unused. Don't call this
    // after stop().
    StreamHub& hub_of(const Caller& caller);
    Awaitable<Result<v1::TransactionOutput>> call_large(Context& context, Transact transaction);
    static Task sweep(std::shared_ptr<Service> self);
    static Task serve_charges(std::shared_ptr<Service> self);

    void count(Context& context, const Claim& claim, RequestEnd end) const;
    // Returns a problem if there were too many.
    std::optional<Problem> count_wrong_token(const Context& context) const;
    std::optional<Problem> authorize(Context& context, const Claim& claim) const;
    // Also checks that the call can be audited, and that the node is still there.
    std::optional<Problem> admit(Context& context, const Claim& claim) const;
    // Whether a refusal may be outdated, because the caller may have gained a right that this node
    // doesn't know yet.
    static bool may_be_outdated(const std::optional<Problem>& refusal, const Caller& caller) {
        return refusal && refusal->code() == Code::forbidden && caller.token() != nullptr;
    }
    // Confirms the caller's rights, and then does admit().
    Awaitable<std::optional<Problem>> readmit(Context& context, const Claim& claim);
    // For a result that was filtered by `rights`, which may be null.
    static std::optional<Problem> changed_rights_problem(const fsm::SharedRights& rights,
                                                         const Caller& caller);
    template <class Query>
    void complete(Query& query, const Context& context, const Claim& claim) const;
    void complete_write(Write& write, const Context& context, const Claim& claim,
                        fsm::TokenId sender) const;
    // Completes `query`, and moves it into a request for the node.
    template <class Query>
    AskedPointer<Query> make_request(Query& query, const Context& context,
                                     const Claim& claim) const;
    template <class Query>
    void submit(const AskedPointer<Query>& asked, NodeWait& wait, int left_ms = INT_MAX);
    std::size_t needed_for_answer(const Context& context) const;
    // Takes it, unless it has to wait.
    bool has_room_for_answer(Context& context) const;
    // Gets the front end's memory for a large answer, or says why there is no result. A read lets
    // go of its answer while it waits, and replaces `asked` by a new one.
    template <class Query>
    Awaitable<std::optional<Problem>> make_room(Context& context, const Claim& claim,
                                                AskedPointer<Query>& asked);
    // Submits a failed write again, as far as its WriteRepeat allows, and replaces `asked` by the
    // last attempt. Returns the problem, if one remains.
    Awaitable<std::optional<Problem>> repeat_write(Context& context, const Claim& claim,
                                                   AskedPointer<Write>& asked, Problem problem);
    // These two return false if the request can't wait, and has got its answer.
    static bool begin_wait(const Get& poll, NodeWait& wait);
    bool begin_wait(const Write& write, NodeWait& wait) const;
    static Problem no_room(bool may_be_applied);
    // Returns the problem, if any, that prevents a result after the wait.
    std::optional<Problem> conclude(NodeWait& wait, const Claim& claim) const;
    // Takes the problem, if there is one, or else the answer in `asked`.
    template <class Call>
    ResultOf<Call> result_or_problem(Call& call, const AskedPointer<QueryOf<Call>>& asked,
                                     std::optional<Problem>& problem, const Context& context) const;
    static Problem as_not_applied(Problem problem) {
        problem.outcome = Outcome::not_applied;
        return problem;
    }
    // Completes the problem of fsm::Status::store_full, and leaves all others as they are.
    Problem with_reached_limit(Problem problem, const Context& context) const;
    void end_wait(NodeWait& wait, Failure failure);
    // Ends the waits that have lost their right, or whose store is suspended.
    void review_waits();

    Executor executor_;
    Backend& backend_;
    const NodeView& view_;
    const ServiceOptions options_;
    const std::shared_ptr<GatewayStatistics> statistics_ = std::make_shared<GatewayStatistics>();
    BusyNames& busy_names_ = options_.busy_names->add_thread();
    Auditor auditor_;
    ChargeQueue charges_;
    Event has_charges_;                       // that wait
    std::map<fsm::StoreId, StreamHub> hubs_;  // of the stores that have streams
    Worker worker_;
    Worker hasher_;    // for new passwords, so that administrators never wait behind sign-ins
    Worker verifier_;  // for JWTs, so that strangers can't delay large requests
    std::size_t waiting_hashes_ = 0;
    Timer sweep_timer_;
    AutoUnlinkList<NodeWait> waits_;
    AutoUnlinkList<NodeWait> answered_;  // these have left `waits_`
    bool is_draining_ = false;
    std::atomic<bool> is_stopped_ = false;  // `hasher_` reads it too
};

template <class Call>
Awaitable<ResultOf<Call>> Service::call(Context& context, Call call) {
    using Query = QueryOf<Call>;
    context.receipt = {};
    context.caller.refresh(view_.tokens);
    std::optional<Problem> problem;
    if (needs_current_rights(call) && context.caller.as_user() != nullptr) {
        problem = co_await confirm_tokens(context, context.caller.store_id());
    }
    const fsm::SharedRights filter = needs_current_rights(call) && context.caller.token() != nullptr
                                         ? context.caller.token()->rights
                                         : nullptr;
    const Terms terms{context.caller, options_.max_value_bytes, options_.issuers.get()};
    bool is_large = false;
    if constexpr (CanBeLarge<Call>) {
        is_large = bytes_of(call) > Worker::small_request_bytes_max;
    }
    Result<Query> query = is_large ? Result<Query>(Problem()) : query_of(call, terms);
    Claim claim = is_large ? Claim() : claim_of(call);
    if constexpr (CanBeLarge<Call>) {
        if (is_large) {
            const auto check_large = [&] {
                query = query_of(call, terms);
                claim = claim_of(call);
            };
            co_await worker_.run_large(check_large);
        }
    }
    if (!problem) {
        problem = query ? admit(context, claim) : query.error();
    }
    if (query && may_be_outdated(problem, context.caller)) {
        problem = co_await readmit(context, claim);
    }

    AskedPointer<Query> asked;
    if (!problem) {
        asked = make_request(*query, context, claim);
        NodeWait wait(*this, context, asked);
        submit(asked, wait);
        co_await wait.done.wait();
        problem = conclude(wait, claim);
        if (problem && wait.is_answered) {
            explain(call, asked->failure, *problem);
        }
        if constexpr (std::is_same_v<Query, Write>) {
            context.receipt.timing = wait.is_answered ? asked->answer.timing : WriteTiming();
            if (problem && wait.is_answered && asked->query.repeat != WriteRepeat::never) {
                problem = co_await repeat_write(context, claim, asked, std::move(*problem));
            }
            context.receipt.is_replayed = !problem && asked->answer.output.replayed;
            claim.is_continuation = !problem && asked->answer.has_only_waited;
        }
    }
    if constexpr (requires { value_bytes(asked->answer); }) {
        if (!problem && !has_room_for_answer(context)) {
            problem = co_await make_room(context, claim, asked);
        }
    }

    if (filter && !problem) {
        problem = changed_rights_problem(filter, context.caller);
    }

    ResultOf<Call> result = result_or_problem(call, asked, problem, context);
    const RequestEnd end = end_of_call(result);
    count(context, claim, end);
    if (auditor_.is_due(claim, end)) {
        if (result) {
            amend_claim(call, *result, claim);
        }
        const bool has_no_effect = !result && result.error().outcome != Outcome::unknown;
        problem = co_await auditor_.write(context, claim, end.status, has_no_effect, worker_);
        if (problem) {
            result = std::move(*problem);
        }
    }
    context.receipt.is_settled = true;
    if (!result && claim.is_change && result.error().outcome == Outcome::none) {
        co_return as_not_applied(result.error());
    }
    co_return result;
}

template <class Query>
AskedPointer<Query> Service::make_request(Query& query, const Context& context,
                                          const Claim& claim) const {
    complete(query, context, claim);
    AskedPointer<Query> asked = std::make_shared<Asked<Query>>(std::move(query));
    asked->store = claim.store.value_or(context.caller.store_id());
    return asked;
}

template <class Call>
ResultOf<Call> Service::result_or_problem(Call& call, const AskedPointer<QueryOf<Call>>& asked,
                                          std::optional<Problem>& problem,
                                          const Context& context) const {
    ResultOf<Call> result =
        problem ? ResultOf<Call>(std::move(*problem)) : result_of(call, asked->answer, context);
    if constexpr (std::is_same_v<QueryOf<Call>, Write>) {
        if (!result && result.error().code() == Code::quota_exceeded) {
            result = with_reached_limit(result.error(), context);
        }
    }
    return result;
}

template <class Query>
Awaitable<std::optional<Problem>> Service::make_room(Context& context, const Claim& claim,
                                                     AskedPointer<Query>& asked) {
    WaitingCharge& room = *context.room.charge;
    const std::size_t needed_bytes = needed_for_answer(context);
    const std::size_t bytes = std::exchange(context.receipt.answer_bytes, 0);
    if constexpr (std::is_same_v<Query, Write>) {
        if (!asked->query.only_reads) {
            const bool has_room = co_await room.take(needed_bytes);
            context.receipt.answer_bytes = has_room ? bytes : 0;
            co_return has_room ? std::nullopt : std::optional(no_room(true));
        }
    } else if constexpr (std::is_same_v<Query, Get>) {
        asked->query.wait_ms = std::min(asked->query.wait_ms, 1);  // the change has come
    }
    // The answer would keep values in memory that are replaced meanwhile.
    asked->clear_answer();
    asked->memory = nullptr;
    asked = std::make_shared<Asked<Query>>(std::move(asked->query));
    const bool has_room = co_await room.take(needed_bytes);
    std::optional<Problem> problem = has_room ? admit(context, claim) : no_room(false);
    if (!problem) {
        asked->store = claim.store.value_or(context.caller.store_id());
        NodeWait wait(*this, context, asked);
        submit(asked, wait);
        co_await wait.done.wait();
        problem = conclude(wait, claim);
    }
    if (!problem) {  // it has waited for its turn, so the answer may have grown meanwhile
        room.set(needed_for_answer(context));
    }
    co_return problem;
}

// Adds what a front end doesn't decide.
template <class Query>
void Service::complete(Query& query, const Context& context, const Claim& claim) const {
    // Calls that need no token name their sender themselves.
    // A store doesn't know the tokens of the cluster's administrators.
    // Nor does the default store know a tenant that confirms its backup.
    const bool is_visit = context.caller.is_visitor() && !claim.store;
    const fsm::TokenId sender =
        claim.who == Claim::Who::anybody || claim.who == Claim::Who::backup || is_visit
            ? 0
            : context.caller.id();
    if constexpr (std::is_same_v<Query, Write>) {
        complete_write(query, context, claim, sender);
    } else if constexpr (requires { query.identity; }) {
        query.sender = sender;
        query.identity = sender != 0 ? context.caller.identity() : nullptr;
    } else if constexpr (std::is_same_v<Query, GetOutcome>) {
        query.sender = sender;
    } else if constexpr (requires { query.sender; }) {
        query.sender = sender != 0 ? context.caller.authority() : 0;
    } else if constexpr (requires { query.read; }) {
        if (query.read.consistency == Consistency::lease && !options_.lease_reads) {
            query.read.consistency = Consistency::linearizable;
        }
    }
    if constexpr (std::is_same_v<Query, Get>) {
        // A wait of 0 would make a long poll an ordinary read.
        query.wait_ms = is_draining() ? std::min(query.wait_ms, 1) : query.wait_ms;
    }
}

template <class Query>
void Service::submit(const AskedPointer<Query>& asked, NodeWait& wait, int left_ms) {
    asked->user = open_account(wait.context)->user;
    asked->timeout_ms = timeout_ms(wait.context);
    if (asked->store == wait.context.caller.store_id()) {
        asked->administrator = wait.context.caller.administrator();
    }
    if constexpr (std::is_same_v<Query, Write>) {
        // However long the front end waited for room, the write gets some time.
        asked->timeout_ms =
            std::max(asked->timeout_ms - wait.context.waited_ms, std::min(asked->timeout_ms, 1000));
        asked->timeout_ms = std::min(asked->timeout_ms, left_ms);
    }
    if constexpr (requires { asked->query.wait_ms; }) {
        if (asked->query.wait_ms > 0 && !begin_wait(asked->query, wait)) {
            return;
        }
    }
    waits_.push_back(wait);
    backend_.submit(asked);
}

}  // namespace cairn::server
