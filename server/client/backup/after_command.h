// The shell command of `cairn backup --after`, which runs while the backup goes on. For one thread.
#pragma once

#include <string>

#include <sys/types.h>

namespace cairn::client {

class AfterCommand {
 public:
    AfterCommand() = default;
    // Stops the command with its process group, which takes up to 5 seconds.
    ~AfterCommand();
    AfterCommand(const AfterCommand&) = delete;
    AfterCommand& operator=(const AfterCommand&) = delete;

    // Its output goes to standard error. Prints a warning if it can't be started.
    void start(const std::string& command);
    bool is_running() const { return pid_ > 0; }
    // Returns true once for each run that has succeeded. A failure gets a warning. Doesn't wait.
    bool take_success();

 private:
    pid_t pid_ = 0;
};

}  // namespace cairn::client
