#include "server/tools/external_command.h"

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <thread>

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/prctl.h>
#include <sys/wait.h>

namespace cairn::server {
namespace {

constexpr std::chrono::milliseconds external_poll_interval{10};

// Returns a list as exec() takes it, which points into `texts`.
std::vector<char*> exec_list(std::vector<std::string>& texts) {
    std::vector<char*> pointers(texts.size() + 1);
    std::ranges::transform(texts, pointers.begin(), [](std::string& text) { return text.data(); });
    return pointers;
}

[[noreturn]] void exec_external(const ExternalCommand& command, char* const* arguments,
                                char* const* variables) {
    ::setpgid(0, 0);
    ::prctl(PR_SET_PDEATHSIG, SIGTERM);
    sigset_t none;
    ::sigemptyset(&none);
    ::pthread_sigmask(SIG_SETMASK, &none, nullptr);
    std::signal(SIGPIPE, SIG_DFL);
    std::signal(SIGXFSZ, SIG_DFL);
    ::dup2(command.input >= 0 ? command.input : ::open("/dev/null", O_RDONLY | O_CLOEXEC),
           STDIN_FILENO);
    ::dup2(command.output, STDOUT_FILENO);
    ::dup2(command.errors, STDERR_FILENO);
    ::execvpe(arguments[0], arguments, variables);
    ::_exit(ExternalCommand::not_found_status);
}

void end_external(pid_t pid) {
    ::kill(-pid, SIGTERM);
    // Tools such as restic need a moment to remove their locks.
    constexpr int gentle_waits = 450;
    for (int waits = 0; waits < gentle_waits + 50; ++waits) {
        ::waitpid(-pid, nullptr, WNOHANG);
        if (::kill(-pid, waits == gentle_waits ? SIGKILL : 0) != 0) {
            return;
        }
        std::this_thread::sleep_for(external_poll_interval);
    }
}

}  // namespace

ExternalCommand::Result ExternalCommand::run(const std::stop_token& stop) const {
    std::vector<std::string> own_words = words;
    std::vector<std::string> own_environment = environment.value_or(std::vector<std::string>());
    const std::vector<char*> arguments = exec_list(own_words);
    const std::vector<char*> variables = exec_list(own_environment);
    std::signal(SIGCHLD, SIG_DFL);  // if it is ignored, the exit status is lost
    const pid_t pid = ::fork();
    if (pid < 0) {
        return {.outcome =
                    Error::unavailable(fmt::format("can't be started: {}", std::strerror(errno)))};
    }
    if (pid == 0) {
        exec_external(*this, arguments.data(), environment ? variables.data() : environ);
    }
    ::setpgid(pid, pid);
    const auto end_at = std::chrono::steady_clock::now() + time_limit;
    int status = -1;
    while (::waitpid(pid, &status, WNOHANG) == 0) {
        const bool is_timed_out = std::chrono::steady_clock::now() >= end_at;
        if (is_timed_out || stop.stop_requested()) {
            end_external(pid);
            return {.outcome = Error::unavailable(
                        is_timed_out
                            ? fmt::format("timed out after {}s, and was ended", time_limit.count())
                            : "was interrupted"),
                    .is_timed_out = is_timed_out};
        }
        std::this_thread::sleep_for(external_poll_interval);
    }
    if (!WIFEXITED(status)) {
        return {.outcome =
                    Error::unavailable(fmt::format("ended with signal {}", WTERMSIG(status)))};
    }
    return {WEXITSTATUS(status), status == 0 ? Expected<>()
                                             : Error::unavailable(fmt::format(
                                                   "ended with status {}", WEXITSTATUS(status)))};
}

}  // namespace cairn::server
