#include "server/etcd/methods/contender.h"

#include <chrono>
#include <cstdlib>
#include <memory>
#include <stdexcept>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "server/base/clock.h"
#include "server/service/value_calls.h"

namespace cairn::server::etcd {
namespace {

// The operation at that position is a range that has found a key.
mvccpb::KeyValue first_key_read(const EtcdWritten& written, int position) {
    etcdserverpb::TxnResponse response;
    if (!response.ParseFromArray(written.txn.data(), static_cast<int>(written.txn.size()))) {
        throw std::logic_error("the output of a transaction is malformed");
    }
    return response.responses().at(position).response_range().kvs().at(0);
}

// Its coroutine keeps it alive, and is the only one that calls the service.
class Contender {
 public:
    Contender(const Call& call, Candidacy candidacy)
        : service_(call.service.shared_from_this()),
          context_(stream_context(call)),
          call_{*service_, context_, call.needs_leader},
          candidacy_(std::move(candidacy)),
          prefix_(queue_prefix(candidacy_.name)),
          changed_(service_->executor()),
          progress_(service_->executor()) {}

    static Task run(std::shared_ptr<Contender> self);
    // The side of the method.
    Awaitable<Acquired> attend(Waiting& waiting);

 private:
    using Steady = std::chrono::steady_clock;
    using Step = Awaitable<std::optional<Problem>>;

    // A write of the key that may have been applied.
    struct Doubt {
        fsm::Index revision_before = 0;
        std::int64_t sent_ns = 0;  // steady
    };

    Status reason_to_stop(const Waiting& waiting) const;
    Task wait_for_progress(Steady::time_point until);
    void report(Status status);

    Step contend();
    // Each of these three makes one attempt. They set is_first_ or is_lost_ once that is known.
    Step enqueue();
    Step take_over(std::int64_t create_revision, bool is_from_doubt);
    Step wait_for_turn();
    Step wait_for_deletion(std::string predecessor, fsm::Index after_index);
    void note_write(const EtcdWritten& written);

    Task leave();
    Step remove_key();
    Step resolve_doubt();

    const std::shared_ptr<Service> service_;
    Context context_;
    const Call call_;
    Candidacy candidacy_;
    const std::string prefix_;
    Event changed_;   // for the coroutine
    Timer progress_;  // for the method; canceled to wake it
    RetryPause pause_;

    Acquired result_;
    std::optional<Doubt> doubt_;
    fsm::Index removable_revision_ = 0;  // the mod_revision of the version to remove; 0: none
    bool has_own_lease_ = false;
    bool is_first_ = false;
    bool is_lost_ = false;

    bool has_result_ = false;
    bool is_accepted_ = false;  // the client gets the lock
    bool is_given_up_ = false;
    bool is_over_ = false;
};

// ---- the method's side

Status Contender::reason_to_stop(const Waiting& waiting) const {
    if (waiting.is_client_gone) {
        return {GrpcCode::cancelled, "context canceled"};
    }
    if (waiting.deadline <= Steady::now()) {
        return {GrpcCode::deadline_exceeded, "context deadline exceeded"};
    }
    if (service_->is_draining() && !has_result_) {
        return {GrpcCode::unavailable, "etcdserver: server stopped"};
    }
    return {};
}

Task Contender::wait_for_progress(Steady::time_point until) {
    progress_.expires_at(until);
    co_await progress_.async_wait(as_value);
}

Awaitable<Acquired> Contender::attend(Waiting& waiting) {
    waiting.on_change = [this] { progress_.cancel(); };
    Status status = reason_to_stop(waiting);
    while (status.code == GrpcCode::ok && !has_result_) {
        co_await wait_for_progress(waiting.deadline);
        status = reason_to_stop(waiting);
    }
    waiting.on_change = nullptr;
    status = status.code == GrpcCode::ok ? result_.status : status;
    is_accepted_ = status.code == GrpcCode::ok;
    is_given_up_ = !is_accepted_;
    changed_.notify();
    if (is_accepted_) {
        co_return result_;
    }
    // The key should be gone when the client learns of the failure. A node that shuts down also
    // waits only for calls.
    const auto until = Steady::now() + std::chrono::milliseconds(service_->timeout_ms(context_));
    while (!is_over_ && Steady::now() < until) {
        co_await wait_for_progress(until);
    }
    co_return Acquired{std::move(status)};
}

// ---- getting the lock

Task Contender::run(std::shared_ptr<Contender> self) {
    const std::optional<Problem> problem = co_await self->contend();
    self->report(problem          ? lock_status_for(*problem, self->context_.caller)
                 : self->is_lost_ ? self->candidacy_.if_lost
                                  : Status());
    while (!self->is_accepted_ && !self->is_given_up_) {
        co_await self->changed_.wait();
    }
    if (self->is_given_up_) {
        co_await self->leave();
    }
    self->is_over_ = true;
    self->progress_.cancel();
}

void Contender::report(Status status) {
    result_.status = std::move(status);
    has_result_ = true;
    progress_.cancel();
}

Contender::Step Contender::contend() {
    result_.lease = candidacy_.lease;
    if (result_.lease == 0 && !is_given_up_) {
        const Result<fsm::LeaseId> granted = co_await grant_session(call_);
        if (!granted) {
            co_return granted.error();
        }
        result_.lease = *granted;
        has_own_lease_ = true;
    }
    result_.key = fmt::format("{}{:x}", prefix_, result_.lease);
    while (!is_first_ && !is_lost_ && !is_given_up_) {
        const bool is_queued = result_.create_revision != 0;
        auto step = is_queued ? wait_for_turn() : enqueue();
        std::optional<Problem> problem = co_await std::move(step);
        if (!problem) {
            continue;
        }
        // Until a key may exist, the client is better off with another node.
        const bool goes_on = (is_queued || doubt_) && is_temporary(*problem) &&
                             problem->reason != Reason::too_many_streams &&
                             !(call_.needs_leader && problem->failure == Failure::no_leader);
        if (!goes_on) {
            co_return problem;
        }
        co_await pause_.wait(service_->executor());
    }
    co_return std::nullopt;
}

Contender::Step Contender::enqueue() {
    etcdserverpb::TxnRequest transaction = if_created_at(result_.key, 0);
    etcdserverpb::PutRequest& request = add_put(result_.key, *transaction.mutable_success());
    request.set_lease(result_.lease);
    request.set_value(candidacy_.value.value_or(""));
    add_first_of_queue(prefix_, *transaction.mutable_success()).set_keys_only(true);
    etcdserverpb::RangeRequest& own = *transaction.add_failure()->mutable_request_range();
    own.set_key(result_.key);
    own.set_keys_only(true);

    const Doubt attempt{service_->view(context_).revision, system_clock().steady_ns()};
    const Result<EtcdWritten> written =
        co_await service_->call(context_, write_of(std::move(transaction)));
    if (!written) {
        if (written.error().outcome == Outcome::unknown && !doubt_) {
            doubt_ = attempt;
        }
        co_return written.error();
    }
    if (written->has_succeeded()) {
        result_.create_revision = static_cast<std::int64_t>(written->revision);
        note_write(*written);
        co_return std::nullopt;
    }
    if (is_given_up_) {
        co_return std::nullopt;
    }
    const mvccpb::KeyValue found = first_key_read(*written, 0);
    const bool is_from_doubt = doubt_ && found.version() == 1 &&
                               std::cmp_greater(found.create_revision(), doubt_->revision_before);
    co_return co_await take_over(found.create_revision(), is_from_doubt);
}

// If the key is gone meanwhile, a call that isn't queued yet starts again.
Contender::Step Contender::take_over(std::int64_t create_revision, bool is_from_doubt) {
    etcdserverpb::TxnRequest transaction = if_created_at(result_.key, create_revision);
    etcdserverpb::PutRequest& request = add_put(result_.key, *transaction.mutable_success());
    request.set_ignore_lease(true);
    request.set_ignore_value(!candidacy_.value);
    request.set_value(candidacy_.value.value_or(""));
    add_first_of_queue(prefix_, *transaction.mutable_success()).set_keys_only(true);
    const Result<EtcdWritten> written =
        co_await service_->call(context_, write_of(std::move(transaction)));
    if (!written) {
        co_return written.error();
    }
    if (!written->has_succeeded()) {
        is_lost_ = result_.create_revision != 0;
        co_return std::nullopt;
    }
    result_.create_revision = create_revision;
    note_write(*written);
    if (is_first_ && !is_from_doubt) {
        removable_revision_ = 0;  // another call may have told its client that it has the lock
    }
    co_return std::nullopt;
}

void Contender::note_write(const EtcdWritten& written) {
    const mvccpb::KeyValue first = first_key_read(written, 1);
    is_first_ = first.create_revision() == result_.create_revision;
    result_.queued_revision = result_.revision = removable_revision_ = written.revision;
    doubt_.reset();
    candidacy_.value.reset();
}

Contender::Step Contender::wait_for_turn() {
    etcdserverpb::TxnRequest ranges;
    etcdserverpb::RangeRequest& own = *ranges.add_success()->mutable_request_range();
    own.set_key(result_.key);
    own.set_keys_only(true);
    etcdserverpb::RangeRequest& before = add_first_of_queue(prefix_, *ranges.mutable_success());
    before.set_sort_order(etcdserverpb::RangeRequest::DESCEND);
    before.set_max_create_revision(result_.create_revision - 1);
    before.set_keys_only(true);
    const Result<QueueReading> reading = co_await read_queue(call_, std::move(ranges));
    if (!reading || is_given_up_) {
        co_return reading ? std::nullopt : std::optional(reading.error());
    }
    const std::vector<fsm::RangeItem>& found = reading->found.ranges[0].items;
    const std::vector<fsm::RangeItem>& predecessors = reading->found.ranges[1].items;
    if (found.empty() ||
        std::cmp_not_equal(found.front().value.create_index(), result_.create_revision)) {
        is_lost_ = true;
    } else if (!predecessors.empty()) {
        co_return co_await wait_for_deletion(predecessors.front().name, reading->after_index);
    } else if (found.front().value.index != removable_revision_) {
        // The call that wrote this version may be about to remove it.
        co_return co_await take_over(result_.create_revision, false);
    } else {
        is_first_ = true;
        result_.revision = reading->found.revision;
    }
    co_return std::nullopt;
}

// Of the predecessor or of its own key. Also returns if it may have missed one.
Contender::Step Contender::wait_for_deletion(std::string predecessor, fsm::Index after_index) {
    using Kind = KeyChanges::Change::Kind;
    KeyChanges before([this] { changed_.notify(); });
    KeyChanges own([this] { changed_.notify(); });
    std::optional<Problem> problem =
        co_await before.follow(call_, std::move(predecessor), false, after_index);
    if (!problem) {
        problem = co_await own.follow(call_, result_.key, false, after_index);
    }
    while (!problem && !is_given_up_) {
        std::optional<KeyChanges::Change> change = before.next();
        change = change ? std::move(change) : own.next();
        if (!change) {
            co_await changed_.wait();
        } else if (change->kind == Kind::put) {
            co_await net::post(service_->executor(), net::deferred);  // there can be many
        } else if (change->kind == Kind::deletion) {
            pause_.reset();
            break;
        } else {
            co_await pause_.wait(service_->executor());
            break;
        }
    }
    co_return problem;
}

// ---- giving up

Task Contender::leave() {
    const auto until = Steady::now() + std::chrono::minutes(10);
    pause_.reset();
    std::optional<Problem> problem = co_await remove_key();
    // Its call may end meanwhile, so it has to be counted in another way.
    Charge charge(Use::call, service_->open_account(context_));
    const bool has_room = charge.try_set(call_charge_bytes);
    while (problem && is_temporary(*problem) && has_room && Steady::now() < until) {
        co_await pause_.wait(service_->executor());
        problem = co_await remove_key();
    }
    // A token that is gone can't remove anything.
    if (problem && problem->status() != 401 && problem->refusal != fsm::Refusal::lease_not_found) {
        spdlog::warn("can't remove the key {} of an etcd lock; it ends with its lease: {}",
                     shown(result_.key), problem->detail);
    }
}

Contender::Step Contender::remove_key() {
    if (doubt_ && !has_own_lease_) {
        if (std::optional<Problem> problem = co_await resolve_doubt()) {
            co_return problem;
        }
    }
    WriteEtcd write;
    if (has_own_lease_) {
        write.command->mutable_etcd()->set_revoke_lease(result_.lease);
    } else if (removable_revision_ != 0 && !is_lost_) {
        etcdserverpb::TxnRequest transaction;
        etcdserverpb::Compare& compare = *transaction.add_compare();
        compare.set_key(result_.key);
        compare.set_target(etcdserverpb::Compare::MOD);
        compare.set_mod_revision(static_cast<std::int64_t>(removable_revision_));
        add_delete(result_.key, *transaction.mutable_success());
        write = write_of(std::move(transaction));
    } else {
        co_return std::nullopt;
    }
    const Result<EtcdWritten> written = co_await service_->call(context_, std::move(write));
    co_return written ? std::nullopt : std::optional(written.error());
}

// Finds out whether the key is from the write whose outcome is unknown. If that write was lost, the
// client's next call may have created the same key. Only their age tells the two apart.
Contender::Step Contender::resolve_doubt() {
    // Less than an election takes. A key that stays is better than two holders.
    constexpr std::int64_t write_delay_ns_max = 100'000'000;
    // This changes nothing, but the earlier write can't get into the log after it.
    const Result<EtcdWritten> written =
        co_await service_->call(context_, write_of(if_created_at(result_.key, 0)));
    if (!written) {
        co_return written.error();
    }
    const Result<Get::Answer> found =
        co_await service_->call(context_, Get{.name = result_.key, .read = {}, .details = true});
    if (!found) {
        co_return found.error();
    }
    const Served& served = *context_.receipt.served;
    const std::int64_t age_ns = served.now_utc_ns - found->notes.time_ns;
    const std::int64_t delay_ns = system_clock().steady_ns() - doubt_->sent_ns - age_ns;
    if (found->value && found->value->create_index() > doubt_->revision_before &&
        found->value->version() == 1 && std::abs(delay_ns) <= write_delay_ns_max) {
        removable_revision_ = found->value->index;
    }
    doubt_.reset();
    co_return std::nullopt;
}

}  // namespace

Awaitable<Acquired> acquire(Call& call, Candidacy candidacy) {
    if (const auto problem = co_await confirm_caller(call.service, call.context)) {
        co_return Acquired{lock_status_for(*problem, call.context.caller)};
    }
    const auto contender = std::make_shared<Contender>(call, std::move(candidacy));
    spawn(call.service.executor(), Contender::run(contender), "etcd lock");
    Acquired acquired = co_await contender->attend(*call.waiting);
    // Each of its writes has a line in the audit log. With a timing, the response is never dropped.
    call.context.receipt = {
        .served = Served{.index = acquired.revision}, .timing = WriteTiming(), .is_settled = true};
    co_return acquired;
}

}  // namespace cairn::server::etcd
