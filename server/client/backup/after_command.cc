#include "server/client/backup/after_command.h"

#include <chrono>
#include <csignal>
#include <thread>

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "server/client/terminal/output.h"

namespace cairn::client {

AfterCommand::~AfterCommand() {
    if (!is_running()) {
        return;
    }
    ::kill(-pid_, SIGTERM);
    // Tools such as restic need a moment to remove their locks.
    for (int waits = 0; waits < 100; ++waits) {
        ::waitpid(pid_, nullptr, WNOHANG);
        if (::kill(-pid_, 0) != 0) {
            return;
        }
        std::this_thread::sleep_for(std::chrono::milliseconds(50));
    }
    ::kill(-pid_, SIGKILL);
}

void AfterCommand::start(const std::string& command) {
    std::signal(SIGCHLD, SIG_DFL);  // if it is ignored, the exit status is lost
    pid_ = ::fork();
    if (pid_ < 0) {
        complain(system_error("warning: --after: can't start the command"));
    } else if (pid_ > 0) {
        ::setpgid(pid_, pid_);
    } else {
        ::setpgid(0, 0);
        ::prctl(PR_SET_PDEATHSIG, SIGTERM);
        sigset_t none;
        ::sigemptyset(&none);
        ::pthread_sigmask(SIG_SETMASK, &none, nullptr);
        std::signal(SIGPIPE, SIG_DFL);
        std::signal(SIGXFSZ, SIG_DFL);
        ::dup2(::open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO);
        ::dup2(STDERR_FILENO, STDOUT_FILENO);
        ::execl("/bin/sh", "sh", "-c", command.c_str(), nullptr);
        ::_exit(127);
    }
}

bool AfterCommand::take_success() {
    int status = -1;
    if (!is_running() || ::waitpid(pid_, &status, WNOHANG) == 0) {
        return false;
    }
    pid_ = 0;
    if (status != 0) {
        complain(fmt::format(
            "warning: --after: the command ended with {} {}; the backup ages until it succeeds",
            WIFEXITED(status) ? "status" : "signal",
            WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status)));
    }
    return status == 0;
}

}  // namespace cairn::client
