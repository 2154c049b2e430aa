#include "server/client/processes/signal_witness.h"

#include <array>
#include <chrono>
#include <cstdint>
#include <map>
#include <thread>
#include <utility>

#include <poll.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "server/base/clock.h"
#include "server/client/processes/guard.h"

namespace cairn::client {
namespace {

// systemd signals the main process first, and the others one by one.
constexpr std::chrono::milliseconds sender_lag{20};
// An older signal was meant for the witness alone.
constexpr std::int64_t witnessed_age_max_ns = 2'000'000'000;
constexpr int witness_timeout_ms = 2'000;

[[noreturn]] void run_witness(const sigset_t& signals, int socket) noexcept {
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    rename_process("signal-witness");
    const Descriptor incoming(::signalfd(-1, &signals, SFD_NONBLOCK));
    std::map<int, std::int64_t> seen_at_ns;
    while (true) {
        std::array<pollfd, 2> sources{{{socket, POLLIN, 0}, {incoming.get(), POLLIN, 0}}};
        ::poll(sources.data(), sources.size(), -1);
        const bool is_asked = sources[0].revents != 0;
        int asked = 0;
        if (is_asked && !receive_whole(socket, &asked, sizeof asked)) {
            ::_exit(0);
        }
        std::this_thread::sleep_for(is_asked ? sender_lag : std::chrono::milliseconds(0));
        const std::int64_t now_ns = server::system_clock().steady_ns();
        for (signalfd_siginfo taken{}; ::read(incoming.get(), &taken, sizeof taken) > 0;) {
            seen_at_ns[static_cast<int>(taken.ssi_signo)] = now_ns;
        }
        if (is_asked) {
            const auto seen = seen_at_ns.extract(asked);
            const bool is_recent = seen && now_ns - seen.mapped() < witnessed_age_max_ns;
            (void)send_whole(socket, &is_recent, sizeof is_recent);  // the next read notices
        }
    }
}

}  // namespace

SignalWitness::SignalWitness(const sigset_t& signals, bool shares_group) {
    std::array<int, 2> ends{-1, -1};
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) != 0) {
        return;  // the guard can't start either, which is reported
    }
    Descriptor ours(ends[0]);
    const Descriptor theirs(ends[1]);
    id_ = ::fork();
    if (id_ == 0) {
        ours.close();
        run_witness(signals, theirs.get());
    }
    if (id_ > 0 && (shares_group || ::setpgid(id_, id_) == 0)) {
        socket_ = std::move(ours);
    }
}

SignalWitness::~SignalWitness() {
    if (id_ > 0 && ::waitpid(id_, nullptr, WNOHANG) == 0) {  // otherwise it is already reaped
        ::kill(id_, SIGKILL);
        ::waitpid(id_, nullptr, 0);
    }
}

bool SignalWitness::has_seen(int signal) {
    bool is_seen = false;
    pollfd answer{socket_.get(), POLLIN, 0};
    if (!send_whole(socket_.get(), &signal, sizeof signal) ||
        ::poll(&answer, 1, witness_timeout_ms) <= 0 ||
        !receive_whole(socket_.get(), &is_seen, sizeof is_seen)) {
        socket_.close();  // a late answer would be taken for the next one
    }
    return is_seen;
}

}  // namespace cairn::client
