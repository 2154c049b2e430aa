// What started this process, so that the dashboard can say how to start a node again. Reads /proc
// and the environment; for any thread.
#pragma once

#include <string>
#include <string_view>

namespace cairn::server {

struct Launcher {
    // "systemd", "kubernetes", "container", "deploy/up", or "other" such as a shell.
    std::string_view kind;
    std::string systemd_unit;  // empty unless it is a unit of the system, not of a user
};

Launcher find_launcher();

}  // namespace cairn::server
