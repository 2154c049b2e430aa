// Asio types for the gateway, a function that starts a coroutine, and an event to wait for.
//
// Everything belongs to the thread that runs the io_context.
#pragma once

#include <cstddef>
#include <exception>
#include <new>
#include <string_view>
#include <type_traits>
#include <utility>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/basic_socket_acceptor.hpp>
#include <boost/asio/basic_stream_socket.hpp>
#include <boost/asio/basic_waitable_timer.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <spdlog/spdlog.h>

namespace cairn::server {

namespace net = boost::asio;

// The concrete executor instead of any_io_executor: smaller handlers, no virtual calls.
using Executor = net::io_context::executor_type;
using Socket = net::basic_stream_socket<net::ip::tcp, Executor>;
using Acceptor = net::basic_socket_acceptor<net::ip::tcp, Executor>;
using Timer = net::basic_waitable_timer<std::chrono::steady_clock,
                                        net::wait_traits<std::chrono::steady_clock>, Executor>;
template <class T>
using Awaitable = net::awaitable<T, Executor>;
using Task = Awaitable<void>;

inline constexpr auto as_value = net::as_tuple(net::deferred);

inline void log_exception(const std::exception_ptr& error, const char* what) {
    try {
        std::rethrow_exception(error);
    } catch (const std::exception& exception) {
        spdlog::error("{} failed: {}", what, exception.what());
    }
}

// Starts a coroutine. An exception that leaves it is a bug or lack of memory; it's logged and ends
// this coroutine only.
inline void spawn(const Executor& executor, Task task, const char* what) {
    net::co_spawn(executor, std::move(task), [what](const std::exception_ptr& error) {
        if (error) {
            log_exception(error, what);
        }
    });
}

// An event that at most one coroutine waits for, without timeout:
//     co_await event.wait();
// A notify() without a waiter is kept until take() or wait(). The waiter resumes from the
// io_context, never within notify(), so callers can notify in the middle of a loop.
class Event {
 public:
    explicit Event(const Executor& executor) : executor_(executor) {}
    Event(const Event&) = delete;
    Event& operator=(const Event&) = delete;
    ~Event() {
        // Destroys the waiting coroutine, if there is one.
        if (release_ != nullptr) {
            std::exchange(release_, nullptr)(storage_, Action::destroy, executor_);
        }
    }

    bool take() { return std::exchange(raised_, false); }

    void notify() {
        if (release_ != nullptr) {
            std::exchange(release_, nullptr)(storage_, Action::post, executor_);
        } else {
            raised_ = true;
        }
    }

    // Like notify(), but a waiter runs within this call, until it waits again. It may destroy the
    // event meanwhile.
    void resume() {
        if (release_ != nullptr) {
            std::exchange(release_, nullptr)(storage_, Action::call, executor_);
        } else {
            raised_ = true;
        }
    }

    auto wait() {
        return net::async_initiate<const net::deferred_t, void()>(
            [this](auto&& handler) { hold(std::forward<decltype(handler)>(handler)); },
            net::deferred);
    }

 private:
    enum class Action : unsigned char { destroy, post, call };
    // Moves the handler out of `storage` first.
    using Release = void (*)(void* storage, Action action, const Executor& executor);

    template <typename Handler>
    void hold(Handler&& handler) {
        using Stored = std::decay_t<Handler>;
        static_assert(sizeof(Stored) <= storage_bytes &&
                      alignof(Stored) <= alignof(std::max_align_t));
        new (storage_) Stored(std::forward<Handler>(handler));
        release_ = [](void* storage, Action action, const Executor& executor) {
            auto* stored = std::launder(static_cast<Stored*>(storage));
            Stored moved(std::move(*stored));
            stored->~Stored();
            if (action == Action::post) {
                // Without the lambda, Asio would dispatch it again to the handler's own executor.
                net::post(executor, [call = std::move(moved)]() mutable { std::move(call)(); });
            } else if (action == Action::call) {
                std::move(moved)();
            }
        };
        if (take()) {
            notify();
        }
    }

    static constexpr std::size_t storage_bytes = 64;
    Executor executor_;
    Release release_ = nullptr;
    bool raised_ = false;
    alignas(std::max_align_t) std::byte storage_[storage_bytes];
};

}  // namespace cairn::server
