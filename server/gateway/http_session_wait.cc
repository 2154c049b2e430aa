// How an HTTP session waits for a budget, for the worker and for long polls.
#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>

#include "server/api/router.h"
#include "server/gateway/http_session.h"

namespace cairn::server {

using boost::system::error_code;

// How much memory a large body needs before more of it is read; 0: none. It grows with what has
// arrived, so that announcing a large body costs nothing.
std::size_t HttpSession::memory_wanted() const {
    constexpr std::size_t growth = 16;
    const std::size_t received = chunked_body_ ? chunked_body_->body().size() : input_.size();
    if (stage_ != Stage::body || received < std::max(input_bytes_kept, memory_.bytes())) {
        return 0;
    }
    const std::size_t whole =
        chunked_body_ ? body_bytes_max(gateway_->options.api) : head_bytes_ + body_bytes_;
    const std::size_t wanted = std::min(whole, growth * received);
    return wanted > memory_.bytes() ? wanted : 0;
}

Task HttpSession::enter(HttpSession& session) {
    const HttpRequest& request = session.head_.request;
    const bool has_room = co_await wait_for(session, session.work_, request.body.size());
    if (session.closed_) {
        co_return;
    }
    if (!has_room) {
        session.respond_overloaded();
        co_return;
    }
    session.identify_caller();  // its token may have been revoked during the wait
    session.clear_deadline();
    const auto parse = [&] {
        session.decision_ =
            decide(request, session.gateway_->options.api, *session.operation_, session.exchange_);
    };
    co_await session.gateway_->worker->async_run(parse, net::deferred);
}

// For large results and downloads. False if the connection is lost.
net::awaitable<bool, Executor> HttpSession::answer_slowly(std::shared_ptr<HttpSession> self) {
    HttpSession& session = *self;
    const NodeView& view = session.gateway_->backend.view();
    const auto format = [&] { render(*session.operation_, view, session.exchange_); };
    co_await session.gateway_->worker->async_run(format, net::deferred);
    if (session.closed_) {
        co_return false;
    }
    session.respond_rendered();
    bool is_open = co_await write_audit(self);
    if (is_open && session.download_) {  // none if the audit log failed
        is_open = co_await send_download(session);
    }
    co_return is_open;
}

// Reads nothing meanwhile. False if there was no room in time.
net::awaitable<bool, Executor> HttpSession::wait_for(HttpSession& session, Budget::Share& share,
                                                     std::size_t bytes) {
    session.wake_.take();
    if (!share.ask(bytes)) {
        co_return false;
    }
    if (share.is_waiting()) {
        const TimePoint began = std::chrono::steady_clock::now();
        session.set_deadline(
            std::chrono::milliseconds(session.gateway_->options.large_body_wait_ms));
        while (share.is_waiting() && !session.closed_) {
            if (!session.wake_.take()) {
                co_await session.wake_.wait();
            }
        }
        session.clear_deadline();
        session.wake_.take();
        session.waited_ += std::chrono::duration_cast<std::chrono::milliseconds>(
            std::chrono::steady_clock::now() - began);
        session.stage_is_timed_ = false;  // the client couldn't send meanwhile
    }
    co_return share.bytes() >= bytes;
}

// The last response on this connection, since the rest of the body isn't read.
void HttpSession::refuse_overloaded() {
    ProblemExtras extras;
    extras.outcome = Outcome::not_applied;
    extras.retry_after_s = 1;
    HttpResponse response = problem(Code::overloaded, too_much_buffered, extras);
    response.close = true;
    refuse(std::move(response));
}

void HttpSession::respond_overloaded() {
    exchange_.reset();
    exchange_.response.head_only = head_.request.method == "HEAD";
    read_cors(head_.request, gateway_->options.api.origins, exchange_.cors);
    ProblemExtras extras;
    extras.outcome = Outcome::not_applied;
    extras.retry_after_s = 1;
    respond_problem(exchange_, Code::overloaded, too_many_large_bodies, extras);
    respond(nullptr);
}

// Notices that the client of a long poll has disconnected, since nothing is read meanwhile. If the
// client has already sent another request, it is assumed to be there.
Task HttpSession::watch_client(std::shared_ptr<HttpSession> self) {
    error_code peeked = net::error::would_block;
    while (peeked == net::error::would_block) {
        const auto [error] = co_await self->socket_.async_wait(Socket::wait_read, as_value);
        if (error || !self->polling_) {
            co_return;
        }
        self->socket_.peek(peeked);
    }
    if (peeked) {
        self->end_wait(Failure::none);
    }
}

// Makes the node answer a long poll at once.
void HttpSession::end_wait(Failure failure) {
    if (!polling_ || !gateway_->hub) {  // the gateway has ended
        return;
    }
    stop_watching();
    auto end = std::make_shared<Operation>();
    end->kind = Operation::Kind::end_wait;
    end->failure = failure;
    end->ended = operation_;
    gateway_->backend.submit(std::move(end));
}

void HttpSession::start_watching(const std::shared_ptr<HttpSession>& self) {
    if (polling_) {
        is_watched_ = true;
        spawn(gateway_->executor, watch_client(self), "long poll");
    }
}

void HttpSession::stop_watching() {
    polling_ = false;
    // Without a watcher, this would cancel a response that is being sent.
    if (std::exchange(is_watched_, false)) {
        socket_.cancel();
    }
}

}  // namespace cairn::server
