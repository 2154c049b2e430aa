#include "server/client/processes/child_process.h"

#include <array>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <thread>
#include <utility>

#include <fcntl.h>
#include <poll.h>
#include <spdlog/fmt/fmt.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "server/base/clock.h"
#include "server/base/duration.h"
#include "server/client/processes/descendants.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

// For what is left when a command has ended. The first lets a `tee` write its last lines.
constexpr std::int64_t leftovers_terminate_ns = 200'000'000;
constexpr std::int64_t leftovers_kill_ns = 1'200'000'000;

bool has_controlling_terminal() {
    return Descriptor(::open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC)).is_open();
}

bool has_children() {
    siginfo_t child{};
    return ::waitid(P_ALL, 0, &child, WEXITED | WNOHANG | WNOWAIT) == 0;
}

bool is_ignored(int signal) {
    struct sigaction action{};
    return ::sigaction(signal, nullptr, &action) == 0 && action.sa_handler == SIG_IGN;
}

}  // namespace

ChildProcess::ChildProcess(std::vector<std::string> command, Role role)
    : role_(role), wakeups_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
    const bool is_job = role == Role::job;
    command_.words = std::move(command);
    command_.inherits_input = role != Role::handler;
    command_.takes_terminal = is_job && ::tcgetpgrp(STDIN_FILENO) == ::getpgrp();
    command_.shared_group = !is_job && has_controlling_terminal() ? ::getpgrp() : 0;
    const sigset_t signals = block_signals();
    if (has_children()) {
        for (const ProcessEntry& process : list_descendants()) {
            inherited_.insert(process.id);
        }
    }
    witness_.emplace(signals, command_.shared_group != 0);
    std::array<int, 2> ends{-1, -1};
    const bool is_ready = signals_.is_open() && wakeups_.is_open() &&
                          ::prctl(PR_SET_CHILD_SUBREAPER, 1) == 0 &&
                          ::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) == 0;
    Descriptor ours(ends[0]);
    const Descriptor theirs(ends[1]);
    guard_ = is_ready ? ::fork() : -1;
    if (guard_ == 0) {
        ours.close();
        run_guard(command_, theirs.get());
    }
    if (guard_ < 0) {
        complain(std::string("can't run the command: ") + std::strerror(errno));
        return;
    }
    socket_ = std::move(ours);
}

sigset_t ChildProcess::block_signals() {
    std::signal(SIGCHLD, SIG_DFL);  // if the parent ignored it, exit statuses would be lost
    sigset_t signals;
    ::sigemptyset(&signals);
    ::sigaddset(&signals, SIGCHLD);
    for (const int signal : {SIGINT, SIGTERM, SIGHUP, SIGQUIT}) {
        if (role_ == Role::job || !is_ignored(signal)) {  // as under nohup
            ::sigaddset(&signals, signal);
        }
    }
    for (const int signal : {SIGUSR1, SIGUSR2, SIGALRM, SIGWINCH}) {
        if (role_ == Role::service) {
            ::sigaddset(&signals, signal);
        }
    }
    signals_ = Descriptor(::signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK));
    if (command_.takes_terminal) {
        ::sigaddset(&signals, SIGTTOU);  // or taking the terminal back would stop us
    }
    ::pthread_sigmask(SIG_BLOCK, &signals, &command_.signal_mask);
    return signals;
}

ChildProcess::~ChildProcess() {
    // Not if a shell has taken the terminal meanwhile.
    const pid_t foreground = command_.takes_terminal ? ::tcgetpgrp(STDIN_FILENO) : 0;
    if (foreground > 1 && ::kill(-foreground, 0) != 0 && errno == ESRCH) {
        ::tcsetpgrp(STDIN_FILENO, ::getpgrp());
    }
    ::prctl(PR_SET_CHILD_SUBREAPER, 0);
    ::pthread_sigmask(SIG_SETMASK, &command_.signal_mask, nullptr);
}

// If the guard is gone, wait() finds that out.
void ChildProcess::send(const GuardOrder& order, std::string_view variables,
                        std::string_view input) {
    const std::lock_guard lock(sending_);
    (void)(send_whole(socket_.get(), &order, sizeof order) &&
           send_whole(socket_.get(), variables.data(), variables.size()) &&
           send_whole(socket_.get(), input.data(), input.size()));
}

void ChildProcess::start(const std::map<std::string, std::string>& variables,
                         std::string_view input) {
    const std::string joined = join_variables(variables);
    is_running_ = true;
    ended_ = {.status = 128 + SIGKILL};
    send({.kind = GuardOrder::Kind::start,
          .variables_bytes = joined.size(),
          .input_bytes = input.size()},
         joined, input);
}

void ChildProcess::set_deadline(std::int64_t terminate_at_ns, std::int64_t kill_at_ns) {
    send({.kind = GuardOrder::Kind::deadline,
          .terminate_at_ns = terminate_at_ns,
          .kill_at_ns = kill_at_ns});
}

void ChildProcess::kill_all() {
    send({.kind = GuardOrder::Kind::end});
}

void ChildProcess::wake() const {
    ::eventfd_write(wakeups_.get(), 1);
}

std::optional<ChildProcess::Ended> ChildProcess::wait(int timeout_ms) {
    std::optional<Ended> ended = Ended{.status = 126};
    if (has_guard()) {
        std::array<pollfd, 3> sources{
            {{socket_.get(), POLLIN, 0}, {signals_.get(), POLLIN, 0}, {wakeups_.get(), POLLIN, 0}}};
        ::poll(sources.data(), sources.size(), timeout_ms);
        eventfd_t count = 0;
        ::eventfd_read(wakeups_.get(), &count);
        take_signals();
        ended = sources[0].revents != 0 ? take_report() : std::nullopt;
    }
    if (!ended || !std::exchange(is_running_, false)) {
        return std::nullopt;
    }
    ended_ = *ended;
    note_interrupt(ended->status);
    return ended;
}

void ChildProcess::take_signals() {
    for (signalfd_siginfo taken{}; ::read(signals_.get(), &taken, sizeof taken) > 0;) {
        const auto signal = static_cast<int>(taken.ssi_signo);
        if (signal == SIGCHLD) {
            reap_children();
        } else {
            pass_on(signal);
        }
    }
}

void ChildProcess::pass_on(int signal) {
    const bool has_arrived = witness_->has_seen(signal);
    // SIGHUP makes many services reload.
    const bool asks_to_end = signal == SIGINT || signal == SIGTERM || signal == SIGQUIT ||
                             (signal == SIGHUP && role_ != Role::service);
    if (!asks_to_end) {
        if (!has_arrived) {
            send({.kind = GuardOrder::Kind::signal_first, .signal = signal});
        }
        return;
    }
    const bool is_restarting = is_clearing_ && stop_signal_ == 0;  // so it has got SIGTERM
    stop_signal_ = signal;
    ++stop_signals_;
    if (has_arrived) {
        send({.kind = GuardOrder::Kind::note_signal,
              .signal = signal,
              .group = command_.shared_group});
    } else if (!is_restarting) {
        send({.kind = GuardOrder::Kind::signal, .signal = signal});
    }
}

// The terminal of a job signals only the job's group, so its exit status is the only sign of that.
void ChildProcess::note_interrupt(int status) {
    const int signal = status - 128;
    if (command_.takes_terminal && stop_signal_ != signal &&
        (signal == SIGINT || signal == SIGQUIT || signal == SIGHUP)) {
        stop_signal_ = signal;
        send({.kind = GuardOrder::Kind::note_signal,
              .signal = signal,
              .group = ::tcgetpgrp(STDIN_FILENO)});
    }
}

void ChildProcess::reap_children() {
    int status = 0;
    for (pid_t id = 0; (id = ::waitpid(-1, &status, WNOHANG | WUNTRACED | __WALL)) > 0;) {
        if (id == guard_ && WIFSTOPPED(status)) {
            ::kill(guard_, SIGCONT);  // or it would miss the deadline
        } else if (id == guard_) {
            guard_status_ = status;
        }
    }
}

std::optional<ChildProcess::Ended> ChildProcess::take_report() {
    GuardReport report;
    if (!receive_whole(socket_.get(), &report, sizeof report)) {
        return bury_guard();
    }
    if (report.kind == GuardReport::Kind::refused) {
        note_refusal(report.number);
        return std::nullopt;
    }
    if (report.kind == GuardReport::Kind::cleared) {
        is_clearing_ = has_survivor_ = false;
        return std::nullopt;
    }
    return Ended{report.number, report.kind == GuardReport::Kind::cut_short};
}

// Returns what has become of a command whose end wasn't reported.
ChildProcess::Ended ChildProcess::bury_guard() {
    is_guard_gone_ = true;
    int status = guard_status_.value_or(0);
    if (!guard_status_) {
        ::waitpid(guard_, &status, 0);
    }
    if (WIFEXITED(status)) {  // with 0: the deadline came before the order to start
        has_survivor_ = false;
        ended_.is_cut_short = WEXITSTATUS(status) == 0;  // for stop(): a deadline came first
        return {.status = 126, .is_cut_short = WEXITSTATUS(status) == 0};
    }
    Killed killed;
    while ((killed = kill_descendants(::getsid(0), inherited_)).found_any && killed.refused == 0) {
        std::this_thread::sleep_for(std::chrono::milliseconds(2));
        reap_children();
    }
    complain("the process that guards the command was killed, so the command was ended");
    if (killed.refused != 0) {
        note_refusal(killed.refused);
    }
    return {.status = 128 + SIGKILL};
}

void ChildProcess::note_refusal(pid_t id) {
    has_survivor_ = true;
    complain(fmt::format("can't end process {} of the command: it runs as another user", id));
}

ChildProcess::Ended ChildProcess::stop(std::optional<std::chrono::milliseconds> timeout) {
    server::Clock& clock = server::system_clock();
    const std::int64_t begun_ns = clock.steady_ns();
    const std::int64_t timeout_ns = timeout ? timeout->count() * server::ns_per_ms : 0;
    const std::int64_t kill_at_ns = timeout ? begun_ns + timeout_ns : no_deadline_ns;
    is_clearing_ = true;
    send({.kind = GuardOrder::Kind::clear, .terminate_at_ns = begun_ns, .kill_at_ns = kill_at_ns});
    // Even for a process of another user, so that two never run at once.
    while (is_clearing_ && has_guard() && !(has_survivor_ && stop_signal_ != 0)) {
        (void)wait();
    }
    if (clock.steady_ns() >= kill_at_ns) {
        complain("the command was killed, because it didn't end within the --stop-timeout of " +
                 server::format_duration(timeout_ns));
    }
    return ended_;
}

bool ChildProcess::finish() {
    const std::int64_t begun_ns = server::system_clock().steady_ns();
    send({.kind = GuardOrder::Kind::end,
          .terminate_at_ns = begun_ns + leftovers_terminate_ns,
          .kill_at_ns = begun_ns + leftovers_kill_ns});
    const unsigned signals_before = stop_signals_;
    while (has_guard() &&
           !(has_survivor_ && (role_ != Role::job || stop_signals_ != signals_before))) {
        (void)wait();
    }
    return !has_survivor_;
}

}  // namespace cairn::client
