// LeaseKeepAlive. A client renews all its leases on one stream, so several renewals are in the log
// at once. They are answered in order.
#include <deque>
#include <memory>
#include <utility>

#include "server/etcd/methods/method_support.h"

namespace cairn::server::etcd {
namespace {

class KeepAliveStream final : public MethodStream,
                              public NeedsLeader,
                              public std::enable_shared_from_this<KeepAliveStream> {
 public:
    explicit KeepAliveStream(const Call& call) : MethodStream(call) {
        if (call.needs_leader) {
            service_->require_leader(context_, *this);
        }
    }

    bool wants_request() const override { return !end_ && renewals_.size() < renewals_max; }
    void take_request(std::string_view bytes) override;
    void end_requests() override {
        has_all_requests_ = true;
        announce();
    }
    bool next(std::string& out) override;
    std::optional<Status> end() const override;
    // It doesn't wait for the renewals.
    void end_without_leader(const Problem& problem) override { finish(status_for(problem)); }

 private:
    static constexpr std::size_t renewals_max = 64;
    static constexpr std::size_t request_bytes_max = 1024;

    using Renewal = std::optional<Reply>;  // none until it is done

    static Task renew(std::shared_ptr<KeepAliveStream> self, fsm::LeaseId id, Renewal& renewal,
                      Charge charge);

    std::deque<Renewal> renewals_;  // their addresses stay the same
    bool has_all_requests_ = false;
};

void KeepAliveStream::take_request(std::string_view bytes) {
    Renewal& renewal = renewals_.emplace_back();
    etcdserverpb::LeaseKeepAliveRequest request;
    Status status = parse(bytes, request_bytes_max, request);
    Charge charge(Use::call, service_->open_account(context_));
    if (!charge.try_set(call_charge_bytes)) {
        status = status_for({.reason = Reason::overloaded});
    }
    if (status.code != GrpcCode::ok) {
        renewal = Reply{std::move(status)};
        announce();
        return;
    }
    spawn(service_->executor(), renew(shared_from_this(), request.id(), renewal, std::move(charge)),
          "renewal of a lease");
}

Task KeepAliveStream::renew(std::shared_ptr<KeepAliveStream> self, fsm::LeaseId id,
                            Renewal& renewal, Charge /*charge*/) {
    Context context = self->context_;
    const Call call{*self->service_, context};
    WriteEtcd write;
    write.command->mutable_etcd()->set_renew_lease(id);
    const Result<EtcdWritten> written = co_await ask(call, std::move(write));
    etcdserverpb::LeaseKeepAliveResponse response;
    response.set_id(id);
    if (written) {
        response.set_ttl(written->ttl_s);
        renewal = success(call, written->revision, response);
    } else if (written.error().refusal == fsm::Refusal::lease_not_found) {
        renewal =
            success(call, call.service.view(call.context).revision, response);  // TTL 0 says so
    } else {
        renewal = Reply{stream_status_for(written.error(), context.caller)};
    }
    self->announce();
}

bool KeepAliveStream::next(std::string& out) {
    if (renewals_.empty() || !renewals_.front() || renewals_.front()->status.code != GrpcCode::ok) {
        return false;
    }
    out += renewals_.front()->message;
    renewals_.pop_front();
    if (renewals_.size() + 1 == renewals_max) {
        announce();
    }
    return true;
}

std::optional<Status> KeepAliveStream::end() const {
    if (end_) {
        return end_;
    }
    if (renewals_.empty()) {
        return has_all_requests_ ? std::optional(Status()) : std::nullopt;
    }
    const Renewal& first = renewals_.front();
    return first && first->status.code != GrpcCode::ok ? std::optional(first->status)
                                                       : std::nullopt;
}

}  // namespace

std::shared_ptr<Stream> open_keep_alive(const Call& call) {
    return std::make_shared<KeepAliveStream>(call);
}

}  // namespace cairn::server::etcd
