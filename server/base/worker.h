// A thread that parses large requests and formats large responses, which would keep an event loop
// from its other clients for too long.
//
// Used on the thread of that event loop. Its queue is bounded by its callers, which wait for their
// work before they accept more.
#pragma once

#include <cstddef>
#include <exception>
#include <memory>
#include <utility>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/thread_pool.hpp>

#include "server/base/coroutine.h"

namespace cairn::server {

class Worker {
 public:
    // Up to these sizes, the work takes about a millisecond and isn't worth the hand-over.
    static constexpr std::size_t small_request_bytes_max = std::size_t{64} << 10;
    static constexpr std::size_t small_result_bytes_max = std::size_t{256} << 10;

    explicit Worker(const Executor& executor) : executor_(executor) {}

    // Calls `work()` on the worker's thread. Completes on the event loop, with the exception that
    // it threw, if any. The handler must keep alive what `work` uses. Destroying the Worker waits
    // for the current work, and drops the rest and all handlers.
    template <class Work, class Token>
    auto async_run(Work work, Token&& token) {
        return net::async_initiate<Token, void(std::exception_ptr)>(
            [this](auto handler, Work started) {
                this->start(std::move(started), std::move(handler));
            },
            token, std::move(work));
    }

 private:
    template <class Work, class Handler>
    void start(Work work, Handler handler) {
        if (!thread_) {
            thread_ = std::make_shared<net::thread_pool>(1);
        }
        net::post(*thread_, [loop = net::make_work_guard(executor_), alive = std::weak_ptr(thread_),
                             work = std::move(work), handler = std::move(handler)]() mutable {
            std::exception_ptr exception;
            try {
                work();
            } catch (...) {
                exception = std::current_exception();
            }
            net::post(loop.get_executor(),
                      [alive, exception, handler = std::move(handler)]() mutable {
                          if (!alive.expired()) {
                              std::move(handler)(exception);
                          }
                      });
        });
    }

    Executor executor_;
    std::shared_ptr<net::thread_pool> thread_;  // once it is needed
};

}  // namespace cairn::server
