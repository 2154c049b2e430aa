// Observe: the leader of an election, then each of its proclamations and each later leader.
#include <memory>
#include <utility>

#include "fsm/etcd/range_scan.h"
#include "server/etcd/methods/key_value.h"
#include "server/etcd/methods/lock_support.h"
#include "v3electionpb/election.pb.h"

namespace cairn::server::etcd {
namespace {

class ObserveStream final : public MethodStream,
                            public std::enable_shared_from_this<ObserveStream> {
 public:
    explicit ObserveStream(const Call& call)
        : MethodStream(call),
          charge_(service_->charges(), Use::response, service_->open_account(context_)),
          changed_(service_->executor()) {}

    bool wants_request() const override { return true; }
    // Only the first request counts. The JSON gateway takes an empty body for an empty request.
    void take_request(std::string_view bytes) override;
    void end_requests() override { take_request({}); }
    bool next(std::string& out) override;

 private:
    static Task run(std::shared_ptr<ObserveStream> self, std::string prefix);
    // Reads who leads, and follows the election until it has to be read again.
    Awaitable<std::optional<Problem>> follow_leader(std::string prefix);
    // Returns when the transport has taken it, so a slow client holds only one response.
    Task send(std::string key, fsm::Value value, fsm::Index revision);
    void release() override {
        charge_.cancel();
        changed_.notify();
    }

    WaitingCharge charge_;  // of the response
    Event changed_;
    RetryPause pause_;
    bool has_request_ = false;
    bool has_read_ = false;
    std::string response_;  // empty: none
    std::string sent_key_;
    fsm::Index sent_mod_revision_ = 0;
};

void ObserveStream::take_request(std::string_view bytes) {
    if (std::exchange(has_request_, true)) {
        return;
    }
    v3electionpb::LeaderRequest request;
    if (Status status = parse(bytes, Worker::small_request_bytes_max, request);
        status.code != GrpcCode::ok) {
        finish(std::move(status));
        return;
    }
    spawn(service_->executor(), run(shared_from_this(), queue_prefix(request.name())),
          "etcd election");
}

Task ObserveStream::run(std::shared_ptr<ObserveStream> self, std::string prefix) {
    while (!self->end_) {
        const std::optional<Problem> problem = co_await self->follow_leader(prefix);
        if (!problem) {
            continue;
        }
        const bool lacks_leader =
            self->call_.needs_leader && problem->failure == Failure::no_leader;
        if (self->has_read_ && is_temporary(*problem) && !lacks_leader) {
            co_await self->pause_.wait(self->service_->executor());
        } else {
            self->finish(stream_status_for(*problem, self->context_.caller));
        }
    }
}

Awaitable<std::optional<Problem>> ObserveStream::follow_leader(std::string prefix) {
    using Kind = KeyChanges::Change::Kind;
    etcdserverpb::TxnRequest ranges;
    add_first_of_queue(prefix, *ranges.mutable_success());
    Result<QueueReading> reading = co_await read_queue(call_, std::move(ranges));
    if (!reading) {
        co_return reading.error();
    }
    const std::vector<fsm::RangeItem>& items = reading->found.ranges.front().items;
    std::string leader = items.empty() ? "" : items.front().name;  // empty: none
    KeyChanges changes([this] { changed_.notify(); });
    const std::string followed = leader.empty() ? prefix : leader;
    if (std::optional<Problem> problem =
            co_await changes.follow(call_, followed, leader.empty(), reading->after_index)) {
        co_return problem;
    }
    has_read_ = true;
    if (!items.empty()) {
        fsm::Value value = items.front().value;
        reading->found.ranges.clear();
        co_await send(leader, std::move(value), reading->found.revision);
    }
    while (!end_) {
        std::optional<KeyChanges::Change> change = changes.next();
        if (!change) {
            co_await changed_.wait();
        } else if (change->kind == Kind::lost) {
            co_await pause_.wait(service_->executor());
            break;
        } else if (!leader.empty() && change->key != leader) {
            co_await net::post(service_->executor(), net::deferred);  // there can be many
        } else if (change->kind == Kind::put) {
            leader = change->key;
            const fsm::Index revision = change->value.index;
            co_await send(leader, std::move(change->value), revision);
        } else {
            pause_.reset();
            break;
        }
    }
    co_return std::nullopt;
}

Task ObserveStream::send(std::string key, fsm::Value value, fsm::Index revision) {
    if (key == sent_key_ && value.index == sent_mod_revision_) {
        co_return;
    }
    sent_key_ = std::move(key);
    sent_mod_revision_ = value.index;
    if (value.bytes.size() > small_buffer_bytes_max) {
        const bool has_room = co_await charge_.take(value.bytes.size());
        if (!has_room) {
            co_return finish({GrpcCode::unavailable, std::string(too_much_buffered)});
        }
    }
    response_ = success(call_, revision, v3electionpb::LeaderResponse()).message;
    append_key_value(v3electionpb::LeaderResponse::kKvFieldNumber, sent_key_, value, &response_);
    value = {};  // it may be replaced while this waits
    announce();
    while (!response_.empty() && !end_) {
        co_await changed_.wait();
    }
}

bool ObserveStream::next(std::string& out) {
    if (response_.empty()) {
        return false;
    }
    out += std::exchange(response_, {});
    charge_.set(0);
    changed_.notify();
    return true;
}

}  // namespace

std::shared_ptr<Stream> open_observe(const Call& call) {
    return std::make_shared<ObserveStream>(call);
}

}  // namespace cairn::server::etcd
