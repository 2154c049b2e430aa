// Runs a helper program to its end: rclone, git, or the command of --after. For any thread; blocks.
#pragma once

#include <chrono>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include <unistd.h>

#include "server/base/expected.h"

namespace cairn::server {

struct ExternalCommand {
    static constexpr int not_found_status = 127;  // as in a shell

    struct Result {
        int status = -1;     // the exit status; -1 if it didn't exit normally
        Expected<> outcome;  // its error is a text such as "ended with status 1"
        bool is_timed_out = false;
    };

    // After the time limit or a stop request, it ends the command with its process group, which
    // takes up to 5 seconds.
    Result run(const std::stop_token& stop) const;

    std::vector<std::string> words;  // the first is looked up in PATH
    std::chrono::seconds time_limit{};
    int output = STDERR_FILENO;  // gets its standard output
    int errors = STDERR_FILENO;  // gets its standard error
    int input = -1;              // -1: it reads nothing
    // Entries such as "NAME=value". Without a list, it gets the variables of this process.
    std::optional<std::vector<std::string>> environment = {};
};

}  // namespace cairn::server
