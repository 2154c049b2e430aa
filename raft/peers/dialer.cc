#include "raft/peers/dialer.h"

#include <algorithm>
#include <deque>
#include <utility>

#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <unistd.h>

namespace cairn::raft {

namespace net = boost::asio;
using boost::system::error_code;
using net::ip::tcp;
using std::chrono::milliseconds;
using std::chrono::steady_clock;

namespace {

// The Connection Attempt Delay of RFC 8305, and its minimum.
constexpr milliseconds attempt_delay_max{250};
constexpr milliseconds attempt_delay_min{10};
// For a lookup, if there are addresses from an earlier one.
constexpr milliseconds refresh_wait_max{250};

// "Connection refused" says more about a host than that this machine has no route for IPv6.
int weight_of(const error_code& error) {
    if (error == net::error::connection_refused) {
        return 3;
    }
    if (error == net::error::timed_out) {
        return 2;
    }
    return error ? 1 : 0;
}

class AddressRace final : public Dialing, public std::enable_shared_from_this<AddressRace> {
 public:
    AddressRace(net::io_context& context, std::shared_ptr<NameLookup> host,
                const DialOptions& options, std::function<void(Dialed)> done)
        : context_(context),
          host_(std::move(host)),
          options_(options),
          done_(std::move(done)),
          lookup_end_(context),
          timer_(context) {}

    void look_up();
    void cancel() override { finish({tcp::socket(context_), {}, net::error::operation_aborted}); }

 private:
    struct Attempt {
        tcp::socket socket;  // closed when it has failed
        steady_clock::time_point end_at;
    };

    void end_lookup();
    void advance();
    void start_attempt(steady_clock::time_point now);
    void end_attempt(std::size_t number, const error_code& error);
    void call_at(steady_clock::time_point time, void (AddressRace::*step)());
    void finish(Dialed dialed);

    net::io_context& context_;
    const std::shared_ptr<NameLookup> host_;
    const DialOptions options_;
    std::function<void(Dialed)> done_;  // null: it has ended
    net::posix::stream_descriptor lookup_end_;
    net::steady_timer timer_;

    bool is_looking_up_ = true;
    error_code lookup_error_;
    IpEndpoints endpoints_;
    std::deque<Attempt> attempts_;  // in the order of endpoints_
    steady_clock::duration attempt_delay_{};
    steady_clock::time_point next_attempt_at_;
    error_code connect_error_;
};

void AddressRace::look_up() {
    const int event = host_->refresh();
    error_code error;
    if (event >= 0) {
        lookup_end_.assign(event, error);
    }
    if (error) {
        ::close(event);
    }
    if (!lookup_end_.is_open()) {
        end_lookup();
        return;
    }
    lookup_end_.async_wait(net::posix::descriptor_base::wait_read,
                           [self = shared_from_this()](const error_code&) { self->end_lookup(); });
    // The addresses need time too.
    const milliseconds wait = host_->found().endpoints.empty()
                                  ? options_.lookup_timeout
                                  : std::min(options_.lookup_timeout / 2, refresh_wait_max);
    call_at(steady_clock::now() + wait, &AddressRace::end_lookup);
}

void AddressRace::end_lookup() {
    if (!done_ || !std::exchange(is_looking_up_, false)) {
        return;
    }
    NameLookup::LookupResult found = host_->found();
    lookup_error_ = found.error;
    const bool is_gone =
        found.error == net::error::host_not_found && !options_.always_uses_last_addresses;
    if (found.endpoints.empty() || is_gone) {
        finish({tcp::socket(context_), {}, found.error, true});
        return;
    }
    endpoints_ = std::move(found.endpoints);
    // Short enough that the last address gets its turn.
    const steady_clock::duration left = std::min<steady_clock::duration>(
        options_.connect_timeout, options_.end_at - steady_clock::now());
    attempt_delay_ = std::clamp<steady_clock::duration>(left / std::ssize(endpoints_),
                                                        attempt_delay_min, attempt_delay_max);
    advance();
}

// Ends the attempts that are overdue, and starts the next one if it is due.
void AddressRace::advance() {
    if (!done_) {
        return;
    }
    const steady_clock::time_point now = steady_clock::now();
    if (attempts_.size() < endpoints_.size() && now >= next_attempt_at_) {
        start_attempt(now);
    }
    auto due_at =
        attempts_.size() < endpoints_.size() ? next_attempt_at_ : steady_clock::time_point::max();
    for (std::size_t i = 0; i < attempts_.size(); ++i) {
        Attempt& attempt = attempts_[i];
        if (attempt.socket.is_open() && now >= attempt.end_at) {
            end_attempt(i, net::error::timed_out);
        } else if (attempt.socket.is_open()) {
            due_at = std::min(due_at, attempt.end_at);
        }
    }
    if (due_at != steady_clock::time_point::max() && now < options_.end_at) {
        call_at(due_at, &AddressRace::advance);
        return;
    }
    // A failed lookup is the likelier cause: the addresses may be out of date.
    finish({tcp::socket(context_),
            {},
            lookup_error_ ? lookup_error_ : connect_error_,
            lookup_error_.failed()});
}

void AddressRace::start_attempt(steady_clock::time_point now) {
    const std::size_t number = attempts_.size();
    attempts_.push_back(
        {tcp::socket(context_), std::min(now + options_.connect_timeout, options_.end_at)});
    next_attempt_at_ = now + attempt_delay_;
    error_code error;
    attempts_.back().socket.open(endpoints_[number].protocol(), error);
    if (error) {
        end_attempt(number, error);
        return;
    }
    attempts_.back().socket.async_connect(
        endpoints_[number], [self = shared_from_this(), number](const error_code& failure) {
            if (self->attempts_[number].socket.is_open()) {
                self->end_attempt(number, failure);
                self->advance();
            }
        });
}

void AddressRace::end_attempt(std::size_t number, const error_code& error) {
    tcp::socket& socket = attempts_[number].socket;
    if (!error) {
        for (std::size_t slower = 0; slower < number; ++slower) {
            host_->demote(endpoints_[slower]);
        }
        finish({std::move(socket), endpoints_[number], {}});
        return;
    }
    error_code ignored;  // the socket is closed in any case
    socket.close(ignored);
    host_->demote(endpoints_[number]);
    connect_error_ = weight_of(error) > weight_of(connect_error_) ? error : connect_error_;
    next_attempt_at_ = {};
}

// Instead of the call before. A step must allow for a call that was due just before it was
// replaced.
void AddressRace::call_at(steady_clock::time_point time, void (AddressRace::*step)()) {
    timer_.expires_at(std::min(time, options_.end_at));
    timer_.async_wait([self = shared_from_this(), step](const error_code& error) {
        if (!error) {
            (*self.*step)();
        }
    });
}

void AddressRace::finish(Dialed dialed) {
    if (!done_) {
        return;
    }
    error_code ignored;  // they are closed in any case
    lookup_end_.close(ignored);
    for (Attempt& attempt : attempts_) {
        attempt.socket.close(ignored);
    }
    timer_.cancel();
    net::post(context_, [done = std::exchange(done_, nullptr),
                         result = std::move(dialed)]() mutable { done(std::move(result)); });
}

}  // namespace

std::weak_ptr<Dialing> dial_host(net::io_context& context, std::shared_ptr<NameLookup> host,
                                 const DialOptions& options, std::function<void(Dialed)> done) {
    const auto race =
        std::make_shared<AddressRace>(context, std::move(host), options, std::move(done));
    race->look_up();
    return race;
}

}  // namespace cairn::raft
