#include "server/connections/streams/stream_session.h"

#include <algorithm>
#include <utility>

namespace cairn::server {

StreamSession::StreamSession(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                             std::chrono::milliseconds write_timeout)
    : Connection(std::move(gateway), std::move(socket)),
      heard_at_(gateway_->now),
      turn_(gateway_->executor),
      write_timeout_(write_timeout),
      output_charge_(Use::response, account()) {}

void StreamSession::close() {
    Connection::close();
    turn_.notify();
}

void StreamSession::check_memory() {
    is_short_ = account()->is_over(Use::response);
}

void StreamSession::wake() {
    if (!is_closed() && !is_blocked_ && !is_finished_) {
        gateway_->turns.line_up(*this, account()->store);
    }
}

Task StreamSession::write_all(std::shared_ptr<StreamSession> self) {
    StreamSession& session = *self;
    session.wake();
    while (!session.is_finished_) {
        co_await session.turn_.wait();
        if (session.is_closed()) {
            co_return;
        }
        session.check_memory();
        const bool has_more = !session.output_.empty() || session.gather();
        session.write_some();
        if (session.output_.empty()) {
            session.output_charge_.set(0);
            session.write_deadline_ = TimePoint::max();
            session.all_sent();
        } else {
            session.write_deadline_ =
                std::min(session.write_deadline_,
                         session.gateway_->now + session.write_timeout_ +
                             session.gateway_->options.time_for(session.output_.unsent_bytes()));
            session.update_deadline();
            session.output_charge_.set(session.output_.small_bytes());
            session.is_blocked_ = true;
            session.wait_for_client();
            const auto [error] = co_await session.socket_.async_wait(Socket::wait_write, as_value);
            if (error) {
                session.close();
            }
            session.is_blocked_ = false;
            session.stop_waiting_for_client();
            session.heard_at_ = session.gateway_->now;
        }
        session.update_deadline();
        if (has_more || !session.output_.empty()) {
            session.wake();  // the others come first
        }
    }
}

void StreamSession::write_some() {
    if (output_.empty()) {
        return;
    }
    output_.get(gateway_->outgoing_buffers);
    boost::system::error_code error;
    output_.consume(socket_.write_some(gateway_->outgoing_buffers, error));
    if (error && error != net::error::would_block) {
        // The client is gone. The reader still takes what it has sent, and then closes.
        output_ = {};
    }
}

void StreamSession::finish() {
    if (!std::exchange(is_finished_, true)) {
        socket_.shutdown_send();
        set_deadline(std::chrono::milliseconds(gateway_->options.linger_timeout_ms));
    }
}

}  // namespace cairn::server
