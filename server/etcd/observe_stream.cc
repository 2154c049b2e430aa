// Observe: the leader of an election, then each of its proclamations and each later leader.
#include <memory>
#include <utility>

#include "fsm/etcd/range_scan.h"
#include "server/etcd/lock_support.h"
#include "v3electionpb/election.pb.h"

namespace cairn::server::etcd {
namespace {

class ObserveStream final : public Stream, public std::enable_shared_from_this<ObserveStream> {
 public:
    ObserveStream(const Call& call, std::shared_ptr<Service> service)
        : service_(std::move(service)),
          context_(stream_context(call)),
          call_{*service_, context_, call.needs_leader},
          changed_(service_->executor()) {}

    bool wants_request() const override { return true; }
    // Only the first request counts. The JSON gateway takes an empty body for an empty request.
    void take_request(std::string_view bytes) override;
    void end_requests() override { take_request({}); }
    bool next(std::string& out) override;
    std::optional<Status> end() const override { return end_; }
    void close() override {
        on_ready = nullptr;
        finish({});
    }

 private:
    static Task run(std::shared_ptr<ObserveStream> self, std::string prefix);
    // Reads who leads, and follows the election until it has to be read again.
    Awaitable<std::optional<Problem>> follow_leader(std::string prefix);
    // Returns when the transport has taken it, so a slow client holds only one response.
    Task send(mvccpb::KeyValue kv, fsm::Index revision);
    void finish(Status status);
    void announce() const {
        if (on_ready) {
            on_ready();
        }
    }

    const std::shared_ptr<Service> service_;
    Context context_;
    const Call call_;
    Event changed_;
    RetryPause pause_;
    bool has_request_ = false;
    bool has_read_ = false;
    std::string response_;  // empty: none
    std::string sent_key_;
    std::int64_t sent_mod_revision_ = 0;
    std::optional<Status> end_;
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
            self->finish(status_for(*problem, self->context_.caller));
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
    if (std::optional<Problem> problem = co_await changes.follow(
            call_, leader.empty() ? prefix : leader, leader.empty(), reading->after_index)) {
        co_return problem;
    }
    has_read_ = true;
    if (!items.empty()) {
        mvccpb::KeyValue kv;
        fsm::encode_key_value(leader, items.front().value, kv);
        reading->found.ranges.clear();  // its value may be replaced while this waits
        co_await send(std::move(kv), reading->found.revision);
    }
    while (!end_) {
        std::optional<KeyChanges::Change> change = changes.next();
        if (!change) {
            co_await changed_.wait();
        } else if (change->kind == Kind::lost) {
            co_await pause_.wait(service_->executor());
            break;
        } else if (!leader.empty() && change->kv.key() != leader) {
            co_await net::post(service_->executor(), net::deferred);  // there can be many
        } else if (change->kind == Kind::put) {
            leader = change->kv.key();
            const auto revision = static_cast<fsm::Index>(change->kv.mod_revision());
            co_await send(std::move(change->kv), revision);
        } else {
            pause_.reset();
            break;
        }
    }
    co_return std::nullopt;
}

Task ObserveStream::send(mvccpb::KeyValue kv, fsm::Index revision) {
    if (kv.key() == sent_key_ && kv.mod_revision() == sent_mod_revision_) {
        co_return;
    }
    sent_key_ = kv.key();
    sent_mod_revision_ = kv.mod_revision();
    {
        v3electionpb::LeaderResponse response;
        *response.mutable_kv() = std::move(kv);
        response_ = success(call_, revision, response).message;
    }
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
    changed_.notify();
    return true;
}

void ObserveStream::finish(Status status) {
    if (!end_) {
        end_ = std::move(status);
    }
    changed_.notify();
    announce();
}

}  // namespace

std::shared_ptr<Stream> open_observe(const Call& call, std::shared_ptr<Service> service) {
    return std::make_shared<ObserveStream>(call, std::move(service));
}

}  // namespace cairn::server::etcd
