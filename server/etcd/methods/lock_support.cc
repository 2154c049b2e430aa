#include "server/etcd/methods/lock_support.h"

#include <algorithm>
#include <utility>

#include "fsm/etcd/range_scan.h"
#include "server/base/random_number.h"

namespace cairn::server::etcd {

etcdserverpb::RangeRequest& add_first_of_queue(const std::string& prefix, TxnOperations& branch) {
    etcdserverpb::RangeRequest& range = *branch.Add()->mutable_request_range();
    range.set_key(prefix);
    range.set_range_end(prefix);
    ++range.mutable_range_end()->back();
    range.set_sort_target(etcdserverpb::RangeRequest::CREATE);
    range.set_sort_order(etcdserverpb::RangeRequest::ASCEND);
    range.set_limit(1);
    return range;
}

etcdserverpb::PutRequest& add_put(const std::string& key, TxnOperations& branch) {
    etcdserverpb::PutRequest& request = *branch.Add()->mutable_request_put();
    request.set_key(key);
    return request;
}

void add_delete(const std::string& key, TxnOperations& branch) {
    branch.Add()->mutable_request_delete_range()->set_key(key);
}

etcdserverpb::TxnRequest if_created_at(const std::string& key, std::int64_t create_revision) {
    etcdserverpb::TxnRequest transaction;
    etcdserverpb::Compare& compare = *transaction.add_compare();
    compare.set_key(key);
    compare.set_target(etcdserverpb::Compare::CREATE);
    compare.set_create_revision(create_revision);
    return transaction;
}

WriteEtcd write_of(etcdserverpb::TxnRequest transaction) {
    WriteEtcd write{.bytes = transaction.ByteSizeLong()};
    *write.command->mutable_etcd()->mutable_txn() = std::move(transaction);
    return write;
}

Awaitable<Result<fsm::LeaseId>> grant_session(const Call& call) {
    constexpr std::int64_t session_ttl_s = 60;
    const auto id = static_cast<fsm::LeaseId>(random_number() >> 1U | std::uint64_t{1} << 62U);
    WriteEtcd write;
    write.command->mutable_etcd()->mutable_grant_lease()->set_id(id);
    write.command->mutable_etcd()->mutable_grant_lease()->set_ttl_s(session_ttl_s);
    const Result<EtcdWritten> written = co_await ask(call, std::move(write));
    co_return written ? Result<fsm::LeaseId>(id) : written.error();
}

Status lock_status_for(const Problem& problem, const Caller& caller) {
    Status status = status_for(problem, caller);
    if (status.message.starts_with("etcdserver: ") && status.code != GrpcCode::unavailable &&
        problem.code() != Code::overloaded && problem.reason != Reason::too_many_attempts) {
        status.code = GrpcCode::unknown;
    }
    return status;
}

bool is_temporary(const Problem& problem) {
    const bool can_pass =
        problem.code() == Code::unavailable || problem.code() == Code::timeout ||
        problem.code() == Code::overloaded ||
        problem.reason == Reason::index_too_old;  // the history ended during a long read
    return can_pass && problem.failure != Failure::draining &&
           problem.failure != Failure::suspended && !problem.has_ready_peer;
}

Task RetryPause::wait(Executor executor) {
    constexpr std::chrono::milliseconds pause_max{1000};
    Timer timer(executor, std::exchange(pause_, std::min(2 * pause_, pause_max)));
    co_await timer.async_wait(as_value);
}

Awaitable<std::optional<Problem>> KeyChanges::follow(Call call, std::string name, bool is_prefix,
                                                     fsm::Index after_index) {
    StreamRequest request{.kind = StreamKind::events,
                          .name = std::move(name),
                          .prefix = is_prefix,
                          .cursor = fsm::Cursor{after_index},
                          .transport = StreamTransport::etcd,
                          .parameters = {.is_local = !call.needs_leader}};
    Result<std::unique_ptr<Subscription>> opened =
        co_await call.service.subscribe(call.context, std::move(request));
    if (!opened) {
        co_return opened.error();
    }
    subscription_ = std::move(*opened);
    subscription_->on_ready = on_ready_;
    co_return std::nullopt;
}

std::optional<KeyChanges::Change> KeyChanges::next() {
    const fsm::Event* event = subscription_->peek();
    for (; event != nullptr && fsm::is_reserved(event->name); event = subscription_->peek()) {
        subscription_->skip();
    }
    if (event == nullptr) {
        const bool is_over = subscription_->state() > Subscription::State::open;
        return is_over ? std::optional(Change()) : std::nullopt;
    }
    const bool is_deletion = event->kind == fsm::Event::Kind::deleted;
    Change change{is_deletion ? Change::Kind::deletion : Change::Kind::put, event->name,
                  is_deletion ? fsm::Value() : event->value};
    subscription_->pop();
    return change;
}

Awaitable<Result<QueueReading>> read_queue(Call call, etcdserverpb::TxnRequest ranges) {
    // The history may not reach back to the revision of a store that hasn't changed for long.
    const fsm::Index applied_before = call.service.view(call.context).applied_index;
    const auto request = std::make_shared<const etcdserverpb::TxnRequest>(std::move(ranges));
    Result<fsm::TxnReading> found = co_await call.service.call(call.context, ReadEtcd{request});
    if (!found) {
        co_return found.error();
    }
    auto range = found->ranges.begin();
    for (const etcdserverpb::RequestOp& operation : request->success()) {
        fsm::arrange(operation.request_range(), range++->items);
    }
    const fsm::Index after_index = std::max(applied_before, found->revision);
    co_return QueueReading{std::move(*found), after_index};
}

}  // namespace cairn::server::etcd
