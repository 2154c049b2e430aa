// Watch: one stream with many watches, which take turns. Requests are carried out one at a time, so
// their responses are in order.
#include <algorithm>
#include <chrono>
#include <deque>
#include <map>
#include <memory>
#include <utility>

#include "fsm/serialize.h"
#include "server/etcd/methods/method_support.h"
#include "server/etcd/methods/watch.h"

namespace cairn::server::etcd {
namespace {

using etcdserverpb::WatchResponse;
using WatchId = std::int64_t;
constexpr WatchId no_watch = -1;

class WatchStream final : public MethodStream,
                          public NeedsLeader,
                          public std::enable_shared_from_this<WatchStream> {
 public:
    explicit WatchStream(const Call& call)
        : MethodStream(call),
          room_(service_->charges(), Use::response, service_->open_account(context_)) {
        if (call_.needs_leader) {
            service_->require_leader(context_, *this);
        }
    }

    bool wants_request() const override { return !is_busy_ && replies_.size() < replies_max; }
    void take_request(std::string_view bytes) override;
    void end_requests() override {}  // its watches go on
    bool next(std::string& out) override;
    std::size_t rest_bytes() const override { return rest_.message_bytes; }
    void end_without_leader(const Problem& problem) override { finish(status_for(problem)); }

 private:
    static constexpr std::size_t replies_max = 16;
    static constexpr std::size_t request_bytes_max = Worker::small_request_bytes_max;
    static constexpr std::size_t idle_polls_max = 100;  // without a response, in one turn

    struct Entry {
        std::unique_ptr<Watch> watch;
        bool is_ready = false;  // it is in ready_
    };

    static Task serve(std::shared_ptr<WatchStream> self, etcdserverpb::WatchRequest request);
    Awaitable<Result<fsm::TxnReading>> read_revisions(Consistency consistency);
    Task create(const etcdserverpb::WatchCreateRequest& request);
    Task begin_progress();
    WatchId choose_id(WatchId wanted);
    void refuse_watch(std::string reason);
    void refuse_watch(const Problem& problem);
    void mark_ready(WatchId id);
    void start_interval();
    void cancel(WatchId id);
    // Whether the account can have more unread responses. If not, on_ready announces when it can.
    bool has_room();

    // These return whether they have appended a response.
    bool serve_watch(WatchId id, std::string& out);
    bool continue_response(std::string& out);
    bool report_progress(std::string& out);

    // A `revision` of 0 means the node's.
    WatchResponse response_for(WatchId id, fsm::Index revision = 0) const;
    void release() override;

    std::map<WatchId, Entry> watches_;
    WatchId next_id_ = 0;
    std::deque<WatchId> ready_;  // may have ids of watches that are gone
    WaitingCharge room_;
    // The response that has begun. Its watch is in canceled_ once the client has canceled it.
    Watch* sending_ = nullptr;
    WatchId sending_id_ = no_watch;
    Watch::Rest rest_;
    std::unique_ptr<Watch> canceled_;
    std::deque<WatchResponse> replies_;
    bool is_busy_ = false;
    fsm::Index progress_wanted_ = 0;  // the revision that a progress request waits for; 0: none
    std::unique_ptr<Timer> interval_timer_;  // from the first watch with progress_notify on
};

void WatchStream::take_request(std::string_view bytes) {
    etcdserverpb::WatchRequest request;
    if (Status status = parse(bytes, request_bytes_max, request); status.code != GrpcCode::ok) {
        finish(std::move(status));
    } else if (!end_) {
        is_busy_ = true;
        spawn(service_->executor(), serve(shared_from_this(), std::move(request)), "etcd watch");
    }
}

Task WatchStream::serve(std::shared_ptr<WatchStream> self, etcdserverpb::WatchRequest request) {
    if (request.has_create_request()) {
        co_await self->create(request.create_request());
    } else if (request.has_progress_request()) {
        co_await self->begin_progress();
    } else if (request.has_cancel_request()) {
        self->cancel(request.cancel_request().watch_id());
    }
    self->is_busy_ = false;
    self->announce();
}

void WatchStream::cancel(WatchId id) {
    auto entry = watches_.extract(id);
    if (entry.empty()) {
        return;
    }
    if (entry.mapped().watch.get() == sending_) {
        canceled_ = std::move(entry.mapped().watch);
    }
    replies_.push_back(response_for(id));
    replies_.back().set_canceled(true);
}

Awaitable<Result<fsm::TxnReading>> WatchStream::read_revisions(Consistency consistency) {
    static const auto nothing = std::make_shared<const etcdserverpb::TxnRequest>();
    return ask(call_, ReadEtcd{nothing, consistency});
}

Task WatchStream::create(const etcdserverpb::WatchCreateRequest& request) {
    const auto consistency = call_.needs_leader ? Consistency::linearizable : Consistency::local;
    const Result<fsm::TxnReading> revisions = co_await read_revisions(consistency);
    if (!revisions) {
        co_return refuse_watch(revisions.error());
    }
    auto watch = std::make_unique<Watch>(request);
    const fsm::NameRange names = watch->names();
    if (!names.is_one() && !names.is_open() && request.range_end() <= request.key()) {
        co_return refuse_watch("mvcc: watcher range is empty");
    }
    if (request.watch_id() == no_watch ||
        (request.watch_id() != 0 && watches_.contains(request.watch_id()))) {
        co_return refuse_watch("mvcc: duplicate watch ID provided on the WatchStream");
    }
    StreamRequest wanted =
        watch->request(revisions->revision, context_.receipt.served->index, call_.needs_leader);
    Result<std::unique_ptr<Subscription>> subscription =
        co_await service_->subscribe(context_, std::move(wanted));
    if (!subscription) {
        co_return refuse_watch(subscription.error());
    }
    const WatchId id = choose_id(request.watch_id());
    replies_.push_back(response_for(id, revisions->revision));
    replies_.back().set_created(true);
    if (request.start_revision() != 0 &&
        std::cmp_less(request.start_revision(), revisions->first_watchable)) {
        replies_.push_back(response_for(id, revisions->revision));
        replies_.back().set_canceled(true);
        replies_.back().set_compact_revision(
            static_cast<std::int64_t>(revisions->restart_revision));
    } else if (!end_) {
        watch->start(std::move(*subscription), [this, id] { mark_ready(id); });
        watches_[id].watch = std::move(watch);
        // An earlier progress would make a client resume this watch before its creation.
        progress_wanted_ = progress_wanted_ == 0 ? 0 : revisions->revision;
        mark_ready(id);
        if (request.progress_notify() && !interval_timer_) {
            interval_timer_ = std::make_unique<Timer>(service_->executor());
            start_interval();
        }
    }
}

// As in etcd, all watches of a stream have the same intervals.
void WatchStream::start_interval() {
    interval_timer_->expires_after(
        std::chrono::milliseconds(service_->options().etcd_progress_interval_ms));
    interval_timer_->async_wait([weak = weak_from_this()](boost::system::error_code /*canceled*/) {
        const std::shared_ptr<WatchStream> self = weak.lock();
        if (!self || self->end_) {
            return;
        }
        for (const auto& [id, entry] : self->watches_) {
            if (entry.watch->end_interval()) {
                self->mark_ready(id);
            }
        }
        self->start_interval();
    });
}

WatchId WatchStream::choose_id(WatchId wanted) {
    while (wanted == 0 && watches_.contains(next_id_)) {
        ++next_id_;
    }
    return wanted != 0 ? wanted : next_id_++;
}

void WatchStream::refuse_watch(std::string reason) {
    replies_.push_back(response_for(no_watch));
    replies_.back().set_created(true);
    replies_.back().set_canceled(true);
    replies_.back().set_cancel_reason(std::move(reason));
}

// Clients open the stream again if it ends as unavailable, but give up a watch that is refused.
void WatchStream::refuse_watch(const Problem& problem) {
    Status status = stream_status_for(problem, context_.caller);
    const std::string_view code = status.code == GrpcCode::permission_denied  ? "PermissionDenied"
                                  : status.code == GrpcCode::unauthenticated  ? "Unauthenticated"
                                  : status.code == GrpcCode::invalid_argument ? "InvalidArgument"
                                                                              : "ResourceExhausted";
    // Only a lack of room for the watch itself lasts.
    if (problem.code() == Code::overloaded && problem.reason != Reason::too_many_streams) {
        status.code = GrpcCode::unavailable;
    }
    if (status.code == GrpcCode::unavailable) {
        finish(std::move(status));
    } else {
        refuse_watch("rpc error: code = " + std::string(code) + " desc = " + status.message);
    }
}

// As in etcd, there is no answer without watches, or while one starts in the future.
Task WatchStream::begin_progress() {
    const Result<fsm::TxnReading> revisions = co_await read_revisions(Consistency::local);
    if (!revisions) {
        co_return finish(stream_status_for(revisions.error(), context_.caller));
    }
    const auto has_started = [&](const auto& entry) {
        return entry.second.watch->start_revision() <= revisions->revision;
    };
    if (!watches_.empty() && std::ranges::all_of(watches_, has_started)) {
        // Requests that come faster than their answers must not move the goal.
        progress_wanted_ = progress_wanted_ != 0 ? progress_wanted_ : revisions->revision;
    }
}

void WatchStream::mark_ready(WatchId id) {
    const auto found = watches_.find(id);
    if (found != watches_.end() && !std::exchange(found->second.is_ready, true)) {
        ready_.push_back(id);
        announce();
    } else if (id == sending_id_) {
        announce();
    }
}

bool WatchStream::has_room() {
    // Enough to wake only as many streams as can go on.
    constexpr std::size_t usual_bytes = std::size_t{256} << 10;
    if (room_.is_waiting()) {
        return false;
    }
    room_.set(0);
    const bool has_room = !room_.account()->is_over(Use::response) ||
                          room_.take_or_wait(usual_bytes, [this] { announce(); });
    room_.set(0);
    return has_room;
}

bool WatchStream::continue_response(std::string& out) {
    const Watch::Next next = sending_->poll();
    if (next == Watch::Next::events) {
        sending_->append_piece(response_for(sending_id_), rest_, out);
    } else if (next == Watch::Next::later) {
        announce();
    } else if (next == Watch::Next::compacted || next == Watch::Next::failed) {
        // The client resumes before this response, and then learns why.
        finish({GrpcCode::unavailable, "cairn: the client reads too slowly"});
    }
    if (rest_.bytes == 0) {
        sending_ = nullptr;
        sending_id_ = no_watch;
        canceled_ = nullptr;
    }
    return next == Watch::Next::events;
}

bool WatchStream::next(std::string& out) {
    if (sending_ != nullptr) {
        return has_room() && continue_response(out);
    }
    if (!replies_.empty() && rest_.bytes == 0) {  // else it has ended in the middle
        fsm::append_serialized(replies_.front(), out);
        replies_.pop_front();
        if (replies_.size() + 1 == replies_max) {
            announce();
        }
        return true;
    }
    if (!ready_.empty() && !has_room()) {
        return false;
    }
    for (std::size_t polls = std::min(ready_.size(), idle_polls_max); polls > 0 && !end_; --polls) {
        const WatchId id = ready_.front();
        ready_.pop_front();
        if (const auto found = watches_.find(id); found != watches_.end()) {
            found->second.is_ready = false;
        }
        if (serve_watch(id, out)) {
            return true;
        }
    }
    if (!ready_.empty()) {
        announce();
        return false;
    }
    return report_progress(out);
}

bool WatchStream::serve_watch(WatchId id, std::string& out) {
    const auto found = watches_.find(id);
    if (found == watches_.end()) {
        return false;
    }
    Watch& watch = *found->second.watch;
    const Watch::Next next = watch.poll();
    if (next == Watch::Next::later || next == Watch::Next::events) {
        // The transport asks again after a response.
        if (!std::exchange(found->second.is_ready, true)) {
            ready_.push_back(id);
        }
    }
    if (next == Watch::Next::failed && watch.has_lost_right()) {
        WatchResponse response = response_for(id);
        response.set_canceled(true);
        response.set_cancel_reason("rpc error: code = PermissionDenied desc = " +
                                   status_for(watch.problem()).message);
        fsm::append_serialized(response, out);
        watches_.erase(found);
        return true;
    }
    if (next == Watch::Next::failed) {
        Status status = stream_status_for(watch.problem(), context_.caller);
        // Clients resume their watches only after this code.
        status.code =
            status.code == GrpcCode::resource_exhausted ? GrpcCode::unavailable : status.code;
        finish(std::move(status));
    }
    if (next == Watch::Next::nothing || next == Watch::Next::later || next == Watch::Next::failed) {
        return false;
    }
    const fsm::Index revision = service_->view(context_).revision;
    if (next == Watch::Next::events) {
        rest_ = watch.choose_events(revision);
        sending_ = &watch;
        sending_id_ = id;
        return continue_response(out);
    }
    WatchResponse response = response_for(id, revision);
    const fsm::Index complete = std::min(watch.complete_index(), revision);
    if (next == Watch::Next::compacted) {
        response.set_canceled(true);
        // After the first revision that it has missed.
        response.set_compact_revision(static_cast<std::int64_t>(
            std::max({revision, complete + 2, watch.start_revision() + 1})));
        watches_.erase(found);
    } else if (watch.start_revision() <= complete) {
        response.mutable_header()->set_revision(static_cast<std::int64_t>(complete));
    } else {
        return false;
    }
    fsm::append_serialized(response, out);
    return true;
}

// Clients resume every watch after this revision, so none may be behind it or ahead of it.
bool WatchStream::report_progress(std::string& out) {
    if (progress_wanted_ == 0 || watches_.empty()) {
        progress_wanted_ = 0;
        return false;
    }
    fsm::Index complete = service_->view(context_).revision;
    fsm::Index needed = progress_wanted_;
    for (const auto& [id, entry] : watches_) {
        complete = std::min(complete, entry.watch->complete_index());
        const fsm::Index start = std::max<fsm::Index>(entry.watch->start_revision(), 1);
        needed = std::max({needed, entry.watch->sent_index(), start - 1});
    }
    if (complete < needed) {
        watches_.begin()->second.watch->signal_progress();
        return false;
    }
    progress_wanted_ = 0;
    fsm::append_serialized(response_for(no_watch, complete), out);
    return true;
}

WatchResponse WatchStream::response_for(WatchId id, fsm::Index revision) const {
    WatchResponse response;
    const StoreView& view = service_->view(context_);
    set_header(view, revision != 0 ? revision : view.revision.load(), *response.mutable_header());
    response.set_watch_id(id);
    return response;
}

void WatchStream::release() {
    sending_ = nullptr;
    canceled_ = nullptr;
    room_.cancel();
    room_.set(0);
    watches_.clear();
    ready_.clear();
    interval_timer_ = nullptr;
}

}  // namespace

std::shared_ptr<Stream> open_watch(const Call& call) {
    return std::make_shared<WatchStream>(call);
}

}  // namespace cairn::server::etcd
