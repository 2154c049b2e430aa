#include "server/connections/streams/stream_session.h"

#include <algorithm>
#include <exception>
#include <utility>

namespace cairn::server {

StreamSession::StreamSession(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                             std::chrono::milliseconds write_timeout)
    : Connection(std::move(gateway), std::move(socket)),
      heard_at_(gateway_->now),
      write_timeout_(write_timeout),
      output_charge_(Use::response, account()) {}

void StreamSession::check_memory() {
    is_short_ = account()->is_over(Use::response);
}

void StreamSession::wake() {
    if (can_send()) {
        gateway_->turns.line_up(*this, account()->store);
    }
}

// As in a coroutine, an exception ends only this connection.
template <class Step>
void StreamSession::guarded(Step step) {
    try {
        step();
    } catch (const std::exception&) {
        log_exception(std::current_exception(), "stream");
        close();
    }
}

void StreamSession::take_turn() {
    has_more_ = true;
    if (!can_send() || is_prepared()) {
        return;
    }
    guarded([this] {
        check_memory();
        has_more_ = !output_.empty() || gather();
        gateway_->turns.add(*this, output_.unsent_bytes());
    });
}

void StreamSession::write(SendRing* ring) {
    guarded([this, ring] {
        if (ring != nullptr && !output_.empty() && !is_closed()) {
            output_.get(gateway_->outgoing_buffers);
            is_in_ring_ =
                socket_.begin_ring_write(*ring, gateway_->outgoing_buffers, ring_sent_bytes_);
        }
        if (!is_in_ring_) {
            write_some();
        }
    });
}

void StreamSession::on_submitted() {
    if (!std::exchange(is_in_ring_, false)) {
        return;
    }
    guarded([this] {
        if (const std::size_t bytes = socket_.end_ring_write(ring_sent_bytes_); bytes > 0) {
            output_.consume(bytes);
        } else {
            write_some();
        }
    });
}

void StreamSession::after_write() {
    guarded([this] { end_turn(); });
}

void StreamSession::end_turn() {
    if (is_closed()) {
        return;
    }
    if (!output_.empty()) {
        wait_until_writable();
        return;
    }
    output_charge_.set(0);
    write_deadline_ = TimePoint::max();
    all_sent();
    update_deadline();
    if (has_more_) {
        wake();  // the others come first
    }
}

void StreamSession::wait_until_writable() {
    write_deadline_ =
        std::min(write_deadline_, gateway_->now + write_timeout_ +
                                      gateway_->options.time_for(output_.unsent_bytes()));
    update_deadline();
    output_.shrink();
    output_charge_.set(output_.small_bytes());
    is_blocked_ = true;
    wait_for_client();
    socket_.async_wait(Socket::wait_write,
                       [this, self = shared_from_this()](const boost::system::error_code& error) {
                           if (error) {
                               close();
                           }
                           is_blocked_ = false;
                           stop_waiting_for_client();
                           heard_at_ = gateway_->now;
                           update_deadline();
                           wake();
                       });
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
