#include "server/client/terminal/stop_signals.h"

#include <atomic>
#include <csignal>
#include <initializer_list>

namespace cairn::client {
namespace {

std::atomic<int> deferred_signal = 0;

}  // namespace

void defer_stop_signals() {
    struct sigaction action{};
    action.sa_handler = [](int signal) { deferred_signal = signal; };
    action.sa_flags = static_cast<int>(SA_RESTART | SA_RESETHAND);
    for (const int signal : {SIGINT, SIGTERM}) {
        struct sigaction before{};
        if (::sigaction(signal, nullptr, &before) == 0 && before.sa_handler != SIG_IGN) {
            ::sigaction(signal, &action, nullptr);
        }
    }
}

bool is_stop_requested() {
    return deferred_signal != 0;
}

void raise_deferred_signal() {
    if (deferred_signal != 0) {
        std::raise(deferred_signal);
    }
}

}  // namespace cairn::client
