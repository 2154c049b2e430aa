// A thread that parses large requests and formats large responses, which would keep an event loop
// from its other clients for too long.
//
// Used on the thread of that event loop. Its queue is bounded by its callers, which wait for their
// work before they accept more.
#pragma once

#include <cstddef>
#include <optional>
#include <type_traits>
#include <utility>

#include <boost/asio/thread_pool.hpp>

#include "server/base/coroutine.h"

namespace cairn::server {

class Worker {
 public:
    // Up to these sizes, the work takes about a millisecond and isn't worth the hand-over.
    static constexpr std::size_t small_request_bytes_max = std::size_t{64} << 10;
    static constexpr std::size_t small_result_bytes_max = std::size_t{256} << 10;

    explicit Worker(const Executor& executor) : executor_(executor) {}

    // Returns `work()`, which runs on the worker's thread if it is large, otherwise at once. Large
    // work ends in the order in which it began. Code that every request runs does small work
    // itself, which saves a coroutine frame.
    template <class Work>
    Awaitable<std::invoke_result_t<Work&>> run(bool is_large, Work work) {
        if (!is_large) {
            co_return work();
        }
        std::optional<std::invoke_result_t<Work&>> result;
        const auto keep_result = [&] { result.emplace(work()); };
        co_await run_large(keep_result);
        co_return std::move(*result);
    }

    // The same for large work without a result, which must live until it has ended. Templates with
    // many instances use this one, because it compiles no coroutine for each.
    template <class Work>
    Awaitable<void> run_large(const Work& work) {
        return hand_over([](const void* erased) { (*static_cast<const Work*>(erased))(); }, &work);
    }

    // Whether any caller still waits for its work.
    bool is_busy() const { return unfinished_count_ != 0; }

    // Waits for the work that has begun. Later work runs on the event loop.
    void stop() {
        if (!std::exchange(is_stopped_, true) && thread_) {
            thread_->join();
        }
    }

 private:
    // Resumes on the event loop, and throws what `work` threw. It is no template, because each
    // copy of Asio's machinery takes half a second to compile.
    Awaitable<void> hand_over(void (*call)(const void*), const void* work);

    Executor executor_;
    std::optional<net::thread_pool> thread_;  // once it is needed
    std::size_t unfinished_count_ = 0;
    bool is_stopped_ = false;
};

}  // namespace cairn::server
