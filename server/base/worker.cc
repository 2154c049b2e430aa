#include "server/base/worker.h"

#include <exception>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/post.hpp>

namespace cairn::server {

Awaitable<void> Worker::hand_over(void (*call)(const void*), const void* work) {
    if (is_stopped_) {
        call(work);
        co_return;
    }
    if (!thread_) {
        thread_.emplace(1);
    }
    const auto start = [this, call, work](auto handler) {
        ++unfinished_count_;
        net::post(*thread_, [this, loop = net::make_work_guard(executor_), call, work,
                             handler = std::move(handler)]() mutable {
            std::exception_ptr exception;
            try {
                call(work);
            } catch (...) {
                exception = std::current_exception();
            }
            net::post(loop.get_executor(),
                      [this, exception, handler = std::move(handler)]() mutable {
                          --unfinished_count_;
                          std::move(handler)(exception);
                      });
        });
    };
    co_await net::async_initiate<const net::deferred_t, void(std::exception_ptr)>(start,
                                                                                  net::deferred);
}

}  // namespace cairn::server
