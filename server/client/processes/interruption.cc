#include "server/client/processes/interruption.h"

#include <array>
#include <cerrno>

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>

namespace cairn::client {

Interruption::Interruption() : end_(::eventfd(0, EFD_CLOEXEC)) {
    ::pthread_sigmask(SIG_BLOCK, nullptr, &earlier_mask_);
    sigset_t signals;
    ::sigemptyset(&signals);
    for (const int signal : {SIGINT, SIGTERM, SIGHUP, SIGQUIT}) {
        struct sigaction action{};
        ::sigaction(signal, nullptr, &action);
        if (action.sa_handler != SIG_IGN && ::sigismember(&earlier_mask_, signal) == 0) {
            ::sigaddset(&signals, signal);
        }
    }
    signals_ = Descriptor(::signalfd(-1, &signals, SFD_CLOEXEC));
    if (!signals_.is_open() || !end_.is_open()) {
        return;
    }
    ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);
    watcher_ = std::thread([this] {
        // Nobody reads the signal, so it stays pending until the destructor unblocks it.
        std::array<pollfd, 2> awaited{{{signals_.get(), POLLIN, 0}, {end_.get(), POLLIN, 0}}};
        while (::poll(awaited.data(), awaited.size(), -1) < 0 && errno == EINTR) {
        }
        if (awaited[0].revents != 0) {
            stop_.request_stop();
        }
    });
}

Interruption::~Interruption() {
    if (watcher_.joinable()) {
        ::eventfd_write(end_.get(), 1);
        watcher_.join();
    }
    ::pthread_sigmask(SIG_SETMASK, &earlier_mask_, nullptr);
}

}  // namespace cairn::client
