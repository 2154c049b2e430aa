// The kinds of outcome that a request or a command can have.
#pragma once

namespace cairn::client {

// For scripts: these don't change. In the order of server/docs/command-line.md.
enum Exit : int {
    exit_done = 0,
    exit_refused = 1,
    exit_usage = 2,
    exit_not_found = 3,
    exit_condition = 4,
    exit_unavailable = 5,
    exit_unknown = 6,
};

}  // namespace cairn::client
