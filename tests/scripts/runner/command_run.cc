#include "tests/scripts/runner/command_run.h"

#include <array>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <stop_token>
#include <thread>
#include <utility>

#include <fcntl.h>
#include <unistd.h>

#include "raft/base/descriptor.h"
#include "server/client/terminal/output.h"
#include "server/program/command_line.h"
#include "tests/scripts/runner/script_error.h"

namespace cairn::scripts {
namespace {

// While it exists, a standard stream is a pipe, and a thread serves the other end.
class PipedStream {
 public:
    PipedStream(int stream, const std::function<void(int other_end)>& serve)
        : stream_(stream), earlier_(::fcntl(stream, F_DUPFD_CLOEXEC, 3)) {
        std::array<int, 2> ends{};
        check_call(earlier_.is_open() && ::pipe2(ends.data(), O_CLOEXEC) == 0, "pipe");
        const bool is_input = stream == STDIN_FILENO;
        const Descriptor own(ends[is_input ? 0 : 1]);
        Descriptor other(ends[is_input ? 1 : 0]);
        std::fflush(nullptr);
        check_call(::dup2(own.get(), stream) >= 0, "dup2");
        thread_ = std::jthread([serve, end = std::move(other)]() mutable {
            serve(end.get());
            end.close();
        });
    }
    // This closes the pipe, which ends the thread.
    ~PipedStream() {
        std::fflush(nullptr);
        check_call(::dup2(earlier_.get(), stream_) >= 0, "dup2");
        std::clearerr(stdin);
    }

    int earlier() const { return earlier_.get(); }

 private:
    int stream_;
    Descriptor earlier_;
    std::jthread thread_;
};

void read_to_end(std::string& bytes, int pipe) {
    std::array<char, 65536> piece;
    while (const ssize_t size = ::read(pipe, piece.data(), piece.size())) {
        check_call(size > 0 || errno == EINTR, "read");
        bytes.append(piece.data(), size > 0 ? static_cast<std::size_t>(size) : 0);
    }
}

// Commands install handlers that would otherwise keep Ctrl-C and crashes from being reported.
class SavedSignals {
 public:
    SavedSignals() {
        for (int signal = 1; signal < NSIG; ++signal) {
            struct sigaction action{};
            if (signal != SIGKILL && signal != SIGSTOP &&
                ::sigaction(signal, nullptr, &action) == 0) {
                actions_.emplace_back(signal, action);
            }
        }
    }
    ~SavedSignals() {
        for (const auto& [signal, action] : actions_) {
            check_call(::sigaction(signal, &action, nullptr) == 0, "sigaction");
        }
    }

 private:
    std::vector<std::pair<int, struct sigaction>> actions_;
};

// As in server/program/main.cc.
int execute_arguments(const std::vector<std::string>& arguments) {
    using Action = server::CommandLineResult::Action;
    const server::CommandLineResult parsed =
        server::parse_command_line(arguments, server::process_environment(), 1);
    std::fputs(parsed.out.c_str(), stdout);
    std::fputs(parsed.err.c_str(), stderr);
    if (parsed.action == Action::serve) {
        throw ScriptError("a script can't start another node; write a test in tests/cluster");
    }
    return parsed.action == Action::exit ? parsed.exit_status
                                         : client::execute_and_report(*parsed.client);
}

}  // namespace

CommandRun run_command_line(ScriptNode& node, const std::vector<std::string>& arguments,
                            const EnvironmentVariables& environment, const std::string& input) {
    CommandRun run;
    {
        const ScopedEnvironment variables(environment);
        const SavedSignals signals;
        const PipedStream in(STDIN_FILENO, [&input](int pipe) {
            // A command need not read its input.
            check_call(client::write_whole(pipe, input) || errno == EPIPE, "write");
        });
        const PipedStream out(STDOUT_FILENO, [&run](int pipe) { read_to_end(run.out, pipe); });
        const PipedStream err(STDERR_FILENO, [&run](int pipe) { read_to_end(run.err, pipe); });
        const std::jthread server([&](const std::stop_token& stop) {
            const std::stop_callback wake(stop, [&node] { node.wake(); });
            if (!node.run_until([&stop] { return stop.stop_requested(); })) {
                ::dprintf(err.earlier(), "cairn %s hangs; no time passes while a command runs\n",
                          arguments.empty() ? "" : arguments.front().c_str());
                std::_Exit(1);
            }
        });
        run.status = execute_arguments(arguments);
    }
    node.settle();
    return run;
}

}  // namespace cairn::scripts
