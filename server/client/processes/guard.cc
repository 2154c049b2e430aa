#include "server/client/processes/guard.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <utility>

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "raft/base/descriptor.h"
#include "server/base/clock.h"
#include "server/client/processes/descendants.h"
#include "server/client/processes/signal_round.h"

namespace cairn::client {
namespace {

constexpr int cannot_run = 126;

struct Pipe {
    Pipe() {
        std::array<int, 2> ends{-1, -1};
        if (::pipe2(ends.data(), O_CLOEXEC) == 0) {
            reader = Descriptor(ends[0]);
            writer = Descriptor(ends[1]);
        }
    }

    Descriptor reader;
    Descriptor writer;
};

// Makes the kernel kill `group` when the pipe is closed. That works even if the guard and cairn
// are killed at the same moment.
void kill_on_close(const Pipe& pipe, pid_t group) {
    for (const int end : {pipe.reader.get(), pipe.writer.get()}) {
        ::fcntl(end, F_SETSIG, SIGKILL);
        ::fcntl(end, F_SETOWN, -group);
        ::fcntl(end, F_SETFL, O_ASYNC);
    }
}

class Guard {
 public:
    Guard(const GuardedCommand& command, int socket);

    // Returns the exit status.
    int run();

 private:
    static constexpr std::int64_t round_max_ns = 2'000'000'000;
    static constexpr std::int64_t kill_pause_min_ns = 1'000'000;
    static constexpr std::int64_t kill_pause_max_ns = 500'000'000;

    void take_order();
    void begin_end(std::int64_t terminate_at_ns, std::int64_t kill_at_ns);
    void finish_clearing();
    void start(std::string& variables);
    void feed_input();
    // Returns when to call it again.
    std::int64_t enforce_deadlines();
    void begin_round(int signal, SignalRound::Choose choose);
    void note_signal(const ProcessEntry& process, int signal);
    std::vector<ProcessEntry> list_processes() const;
    // Those that no signal has told to end, except children of those that one has.
    std::vector<ProcessEntry> list_untold() const;
    void terminate_untold();
    void note_refusal(pid_t id);
    void kill_all();
    // False: there are no children.
    bool reap();
    void sleep_until(std::int64_t wake_at_ns);
    void report(GuardReport::Kind kind, int number) const;

    const GuardedCommand& command_;
    const pid_t cairns_session_ = ::getsid(0);
    Descriptor socket_;
    Descriptor child_signals_;
    Descriptor timer_{::timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC)};
    Pipe tripwire_;
    pid_t running_ = 0;  // the first process of the command, until it is reaped
    Descriptor input_pipe_;
    std::string input_;
    std::size_t input_sent_bytes_ = 0;
    std::int64_t terminate_at_ns_ = no_deadline_ns;
    std::int64_t kill_at_ns_ = no_deadline_ns;
    std::int64_t clear_terminate_at_ns_ = no_deadline_ns;
    std::int64_t clear_kill_at_ns_ = no_deadline_ns;
    std::int64_t next_kill_at_ns_ = 0;  // 0: there was no SIGKILL yet
    std::int64_t kill_pause_ns_ = kill_pause_min_ns;
    std::optional<SignalRound> round_;
    // The last signal of each process, by its id and start.
    std::map<std::pair<pid_t, std::uint64_t>, int> told_;
    bool is_ending_ = false;
    bool is_clearing_ = false;
    bool has_reported_refusal_ = false;
};

Guard::Guard(const GuardedCommand& command, int socket) : command_(command), socket_(socket) {
    sigset_t signals;
    ::sigemptyset(&signals);
    ::sigaddset(&signals, SIGCHLD);
    child_signals_ = Descriptor(::signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK));
}

int Guard::run() {
    if (!child_signals_.is_open() || !timer_.is_open() || ::prctl(PR_SET_CHILD_SUBREAPER, 1) != 0) {
        std::fprintf(stderr, "cairn: can't guard the command: %s\n", std::strerror(errno));
        return cannot_run;
    }
    if (command_.shared_group != 0) {
        ::setpgid(0, 0);
    }
    while (true) {
        const std::int64_t wake_at_ns = enforce_deadlines();
        const bool is_empty = !reap();
        if (is_empty && is_ending_) {
            return 0;
        }
        if (is_empty && is_clearing_) {
            finish_clearing();
        }
        sleep_until(wake_at_ns);
        // All of them, because a later deadline may wait behind one that has passed.
        for (pollfd orders{socket_.get(), POLLIN, 0}; ::poll(&orders, 1, 0) > 0;) {
            take_order();
            orders.fd = socket_.get();
        }
        feed_input();
    }
}

void Guard::take_order() {
    GuardOrder order;
    std::string variables;
    bool is_whole = receive_whole(socket_.get(), &order, sizeof order);
    if (is_whole && order.kind == GuardOrder::Kind::start) {
        variables.resize(order.variables_bytes);
        input_.resize(order.input_bytes);
        is_whole = receive_whole(socket_.get(), variables.data(), variables.size()) &&
                   receive_whole(socket_.get(), input_.data(), input_.size());
    }
    if (!is_whole) {
        socket_.close();
        begin_end(0, 0);
    } else if (order.kind == GuardOrder::Kind::start) {
        start(variables);
    } else if (order.kind == GuardOrder::Kind::signal) {
        begin_round(order.signal, [this] { return list_processes(); });
    } else if (order.kind == GuardOrder::Kind::note_signal) {
        for (const ProcessEntry& process : list_processes()) {
            if (order.group == 0 || order.group == process.group) {
                note_signal(process, order.signal);
            }
        }
    } else if (order.kind == GuardOrder::Kind::signal_first && running_ != 0) {
        ::kill(running_, order.signal);
    } else if (order.kind == GuardOrder::Kind::clear) {
        is_clearing_ = true;
        clear_terminate_at_ns_ = order.terminate_at_ns;
        clear_kill_at_ns_ = order.kill_at_ns;
    } else if (order.kind == GuardOrder::Kind::deadline && !is_ending_) {
        terminate_at_ns_ = order.terminate_at_ns;
        kill_at_ns_ = order.kill_at_ns;
    } else if (order.kind == GuardOrder::Kind::end) {
        begin_end(order.terminate_at_ns, order.kill_at_ns);
    }
}

void Guard::begin_end(std::int64_t terminate_at_ns, std::int64_t kill_at_ns) {
    is_ending_ = true;
    terminate_at_ns_ = std::min(terminate_at_ns_, terminate_at_ns);
    kill_at_ns_ = std::min(kill_at_ns_, kill_at_ns);
}

void Guard::finish_clearing() {
    is_clearing_ = has_reported_refusal_ = false;
    clear_terminate_at_ns_ = clear_kill_at_ns_ = no_deadline_ns;
    round_.reset();
    told_.clear();
    next_kill_at_ns_ = 0;
    kill_pause_ns_ = kill_pause_min_ns;
    tripwire_ = Pipe();
    report(GuardReport::Kind::cleared, 0);
}

void Guard::start(std::string& variables) {
    if (is_ending_ || server::system_clock().steady_ns() >= terminate_at_ns_) {
        report(GuardReport::Kind::cut_short, cannot_run);
        return;
    }
    Pipe gate;  // the command begins when it closes, after all precautions are taken
    Pipe input;
    const pid_t guard = ::getpid();
    const pid_t id = gate.reader.is_open() && input.reader.is_open() ? ::fork() : -1;
    if (id < 0) {
        std::fprintf(stderr, "cairn: can't run the command: %s\n", std::strerror(errno));
        report(GuardReport::Kind::exited, cannot_run);
        return;
    }
    if (id == 0) {
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        ::setpgid(0, command_.shared_group);
        if (command_.takes_terminal) {
            ::tcsetpgrp(STDIN_FILENO, ::getpid());
        }
        gate.writer.close();
        char nothing = 0;
        if (::read(gate.reader.get(), &nothing, 1) != 0 || ::getppid() != guard ||
            (!command_.inherits_input && ::dup2(input.reader.get(), STDIN_FILENO) < 0)) {
            ::_exit(cannot_run);
        }
        ::sigprocmask(SIG_SETMASK, &command_.signal_mask, nullptr);
        execute(command_.words, variables);
    }
    running_ = id;
    if (command_.shared_group == 0) {
        ::setpgid(id, id);  // both do it, since either can be first
        kill_on_close(tripwire_, id);
        // Only now, so that the command stays with the terminal. Its group is then orphaned, which
        // makes the kernel drop Ctrl-Z: no shell could continue it.
        ::setsid();
    }
    input_pipe_ = std::move(input.writer);
    input_sent_bytes_ = 0;
    ::fcntl(input_pipe_.get(), F_SETFL, O_NONBLOCK);
}

// A command need not read its input, so EPIPE is no failure.
void Guard::feed_input() {
    if (!input_pipe_.is_open()) {
        return;
    }
    const std::string_view rest = std::string_view(input_).substr(input_sent_bytes_);
    const ssize_t written = ::write(input_pipe_.get(), rest.data(), rest.size());
    input_sent_bytes_ += written < 0 ? 0 : static_cast<std::size_t>(written);
    if (input_sent_bytes_ == input_.size() || (written < 0 && errno != EAGAIN)) {
        input_pipe_.close();
    }
}

std::int64_t Guard::enforce_deadlines() {
    server::Clock& clock = server::system_clock();
    const std::int64_t now_ns = clock.steady_ns();
    is_ending_ = is_ending_ || now_ns >= std::min(terminate_at_ns_, kill_at_ns_);
    const std::int64_t kill_at_ns = std::min(kill_at_ns_, clear_kill_at_ns_);
    if (now_ns >= kill_at_ns) {
        round_.reset();
        if (now_ns >= next_kill_at_ns_) {
            kill_all();
            next_kill_at_ns_ = clock.steady_ns() + kill_pause_ns_;
            kill_pause_ns_ = std::min(kill_pause_ns_ / 4 * 5, kill_pause_max_ns);
        }
        return next_kill_at_ns_;
    }
    if (round_ && !round_->advance(now_ns)) {
        round_.reset();
    }
    // This repeats whenever a child ends, because that child can leave processes behind that
    // haven't got SIGTERM yet.
    if (!round_ && now_ns >= std::min(terminate_at_ns_, clear_terminate_at_ns_)) {
        terminate_untold();
    }
    std::int64_t wake_at_ns = round_ ? now_ns + SignalRound::step_ns : no_deadline_ns;
    for (const std::int64_t at_ns : {terminate_at_ns_, clear_terminate_at_ns_, kill_at_ns}) {
        wake_at_ns = at_ns > now_ns ? std::min(wake_at_ns, at_ns) : wake_at_ns;
    }
    return wake_at_ns;
}

void Guard::begin_round(int signal, SignalRound::Choose choose) {
    if (round_) {
        round_->finish();
    }
    std::erase_if(told_, [](const auto& told) { return ::kill(told.first.first, 0) != 0; });
    const std::int64_t now_ns = server::system_clock().steady_ns();
    // Most of the time until SIGKILL belongs to the processes.
    const std::int64_t left_ns = std::min(kill_at_ns_, clear_kill_at_ns_) - now_ns;
    round_.emplace(
        signal, std::move(choose),
        [this, signal](const ProcessEntry& process) { note_signal(process, signal); }, now_ns,
        now_ns + std::min(left_ns / 4, round_max_ns));
}

// A script's background processes ignore SIGINT and SIGQUIT, so they still need SIGTERM.
void Guard::note_signal(const ProcessEntry& process, int signal) {
    int& told = told_[{process.id, process.start_ticks}];
    if (told != SIGTERM && (signal == SIGTERM || !process.ignores(signal))) {
        told = signal;
    }
}

std::vector<ProcessEntry> Guard::list_processes() const {
    std::vector<ProcessEntry> processes = list_descendants();
    if (processes.empty() && running_ != 0) {  // there is no /proc
        processes.push_back({.id = command_.shared_group == 0 ? -running_ : running_,
                             .state = 'T',
                             .group = command_.shared_group});
    }
    return processes;
}

std::vector<ProcessEntry> Guard::list_untold() const {
    std::set<pid_t> spared;
    std::vector<ProcessEntry> untold;
    for (const ProcessEntry& process : list_processes()) {
        const auto found = told_.find({process.id, process.start_ticks});
        const int signal = found == told_.end() ? 0 : found->second;
        // Before a deadline, a signal that a process may have survived for days doesn't count.
        if (signal == SIGTERM || (signal != 0 && !is_ending_) || spared.contains(process.parent)) {
            spared.insert(process.id);
        } else if (process.state != 'Z' && ::kill(process.id, 0) == 0) {
            untold.push_back(process);
        }
    }
    return untold;
}

void Guard::terminate_untold() {
    if (!list_untold().empty()) {
        begin_round(SIGTERM, [this] { return list_untold(); });
        return;
    }
    const std::vector<ProcessEntry> left = list_descendants();
    const auto is_foreign = [](const ProcessEntry& process) {
        return process.state != 'Z' && ::kill(process.id, 0) != 0 && errno == EPERM;
    };
    if (running_ == 0 && !left.empty() && std::ranges::all_of(left, is_foreign)) {
        note_refusal(left.front().id);
    }
}

void Guard::note_refusal(pid_t id) {
    if (!std::exchange(has_reported_refusal_, true)) {
        report(GuardReport::Kind::refused, id);
    }
}

void Guard::kill_all() {
    tripwire_.writer.close();
    if (running_ != 0) {
        ::kill(running_, SIGKILL);
    }
    if (const pid_t refused = kill_descendants(cairns_session_).refused; refused != 0) {
        note_refusal(refused);
    }
}

bool Guard::reap() {
    signalfd_siginfo signal{};
    (void)!::read(child_signals_.get(), &signal, sizeof signal);
    constexpr int reaped_max = 1000;  // then the deadlines have their turn
    for (int i = 0; i < reaped_max; ++i) {
        int status = 0;
        const pid_t id = ::waitpid(-1, &status, WNOHANG | __WALL);
        if (id < 0 || (id == 0 && i == 0)) {
            return id == 0;
        }
        if (id == 0) {
            break;
        }
        if (id == running_) {
            running_ = 0;
            report(is_ending_ ? GuardReport::Kind::cut_short : GuardReport::Kind::exited,
                   WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status));
        }
    }
    ::kill(::getpid(), SIGCHLD);  // another turn, for what these have left behind
    return true;
}

// With a timer, because the timeout of poll() stands still while the machine sleeps.
void Guard::sleep_until(std::int64_t wake_at_ns) {
    constexpr std::int64_t second_ns = 1'000'000'000;
    const itimerspec at{.it_value = {wake_at_ns / second_ns, wake_at_ns % second_ns}};
    ::timerfd_settime(timer_.get(), TFD_TIMER_ABSTIME, &at, nullptr);
    std::array<pollfd, 4> sources{{{socket_.get(), POLLIN, 0},
                                   {child_signals_.get(), POLLIN, 0},
                                   {timer_.get(), POLLIN, 0},
                                   {input_pipe_.get(), POLLOUT, 0}}};
    ::poll(sources.data(), sources.size(), -1);
}

void Guard::report(GuardReport::Kind kind, int number) const {
    const GuardReport message{kind, number};
    (void)send_whole(socket_.get(), &message, sizeof message);  // if cairn is gone, a read says so
}

}  // namespace

bool send_whole(int socket, const void* data, std::size_t bytes) {
    for (std::size_t done = 0; done < bytes;) {
        const ssize_t sent =
            ::send(socket, static_cast<const char*>(data) + done, bytes - done, MSG_NOSIGNAL);
        if (sent < 0 && errno != EINTR) {
            return false;
        }
        done += sent < 0 ? 0 : static_cast<std::size_t>(sent);
    }
    return true;
}

bool receive_whole(int socket, void* data, std::size_t bytes) {
    for (std::size_t done = 0; done < bytes;) {
        const ssize_t got = ::recv(socket, static_cast<char*>(data) + done, bytes - done, 0);
        if (got == 0 || (got < 0 && errno != EINTR)) {
            return false;
        }
        done += got < 0 ? 0 : static_cast<std::size_t>(got);
    }
    return true;
}

std::string join_variables(const std::map<std::string, std::string>& variables) {
    std::string joined;
    for (const auto& [name, value] : variables) {
        joined += name + '=' + value + '\0';
    }
    return joined;
}

void execute(const std::vector<std::string>& words, std::string& joined_variables) {
    for (std::size_t at = 0; at < joined_variables.size();
         at = joined_variables.find('\0', at) + 1) {
        ::putenv(&joined_variables[at]);
    }
    std::vector<char*> arguments;
    arguments.reserve(words.size() + 1);
    for (const std::string& word : words) {
        arguments.push_back(const_cast<char*>(word.c_str()));
    }
    arguments.push_back(nullptr);
    ::execvp(arguments.front(), arguments.data());
    const int error = errno;
    std::fprintf(stderr, "cairn: can't run %s: %s\n", arguments.front(), std::strerror(error));
    ::_exit(error == ENOENT ? 127 : cannot_run);
}

void rename_process(const char* name) {
    ::prctl(PR_SET_NAME, name);
    std::ifstream file("/proc/self/cmdline");
    const std::string arguments(std::istreambuf_iterator<char>(file), {});
    // The arguments lie in a row from argv[0] on, unless the loader was run by hand.
    char* const first = program_invocation_name;
    if (!arguments.empty() && std::strcmp(first, arguments.c_str()) == 0) {
        std::memset(first, 0, arguments.size());
        std::snprintf(first, arguments.size(), "%s", name);
    }
}

void run_guard(const GuardedCommand& command, int socket) noexcept {
    sigset_t all;
    ::sigfillset(&all);
    ::sigprocmask(SIG_SETMASK, &all, nullptr);
    ::prctl(PR_SET_PDEATHSIG, SIGCONT);  // in case it is stopped when cairn dies
    rename_process("command-guard");
    ::_exit(Guard(command, socket).run());
}

}  // namespace cairn::client
