// Runs an io_context on the test's thread.
#pragma once

#include <chrono>
#include <functional>

#include <doctest/doctest.h>

#include "server/base/coroutine.h"

namespace cairn::server {

// Runs what is ready, without waiting.
inline void run_ready(net::io_context& context) {
    context.restart();
    context.poll();
}

// Fails the test if that takes too long.
inline void run_until(net::io_context& context, const std::function<bool()>& is_so) {
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(20);
    bool has_happened = is_so();
    while (!has_happened && std::chrono::steady_clock::now() < deadline) {
        context.restart();
        context.run_one_for(std::chrono::milliseconds(10));
        has_happened = is_so();
    }
    REQUIRE(has_happened);
}

}  // namespace cairn::server
