#include "server/client/terminal/stop_signals.h"

#include <atomic>
#include <csignal>
#include <vector>

namespace cairn::client {
namespace {

std::atomic<int> deferred_signal = 0;
std::atomic<int> stop_signal_count = 0;
std::atomic<bool> are_signals_held = false;

void end_with_signal(int signal) {
    std::signal(signal, SIG_DFL);
    std::raise(signal);
}

void on_stop_signal(int signal) {
    int none = 0;
    deferred_signal.compare_exchange_strong(none, signal);
    // A lost terminal sends several signals, and each write to a closed pipe sends one.
    if ((signal == SIGINT || signal == SIGTERM || signal == SIGQUIT) && ++stop_signal_count > 1 &&
        !are_signals_held) {
        end_with_signal(signal);
    }
}

}  // namespace

void defer_stop_signals() {
    are_signals_held = false;
    struct sigaction action{};
    action.sa_handler = on_stop_signal;
    action.sa_flags = SA_RESTART;
    std::vector signals{SIGINT,  SIGTERM, SIGQUIT, SIGHUP,  SIGPIPE,   SIGUSR1, SIGUSR2, SIGALRM,
                        SIGXCPU, SIGXFSZ, SIGPWR,  SIGPROF, SIGVTALRM, SIGIO,   SIGABRT};
    for (int signal = SIGRTMIN; signal <= SIGRTMAX; ++signal) {
        signals.push_back(signal);
    }
    for (const int signal : signals) {
        struct sigaction before{};
        if (::sigaction(signal, nullptr, &before) == 0 && before.sa_handler != SIG_IGN) {
            ::sigaction(signal, &action, nullptr);
        }
    }
}

void hold_stop_signals() {
    defer_stop_signals();
    are_signals_held = true;
    for (const int signal : {SIGTSTP, SIGTTIN, SIGTTOU}) {
        std::signal(signal, SIG_IGN);
    }
}

bool is_stop_requested() {
    return deferred_signal != 0;
}

void raise_deferred_signal() {
    if (deferred_signal != 0) {
        end_with_signal(deferred_signal);
    }
}

}  // namespace cairn::client
