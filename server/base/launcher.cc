#include "server/base/launcher.h"

#include <cstdlib>
#include <fstream>

#include <unistd.h>

namespace cairn::server {
namespace {

std::string_view launch_variable(const char* name) {
    // NOLINTNEXTLINE(concurrency-mt-unsafe): a node never changes its environment
    const char* const value = std::getenv(name);
    return value == nullptr ? "" : value;
}

// From a line such as "0::/system.slice/cairn.service".
std::string system_unit_of_process() {
    std::ifstream cgroups("/proc/self/cgroup");
    for (std::string line; std::getline(cgroups, line);) {
        if (line.ends_with(".service") && line.contains("/system.slice/")) {
            return line.substr(line.rfind('/') + 1);
        }
    }
    return {};
}

// deploy/up passes node-N/data as the data directory, and writes node-N/pid.
bool has_pid_file_of_deploy_up() {
    std::ifstream arguments("/proc/self/cmdline");
    for (std::string word; std::getline(arguments, word, '\0');) {
        if (word.ends_with("/data") && word.contains("/node-")) {
            pid_t pid = 0;
            std::ifstream(word.substr(0, word.rfind('/')) + "/pid") >> pid;
            return pid == ::getpid();
        }
    }
    return false;
}

}  // namespace

// The process id decides, because a shell in a service or container passes on its variables.
Launcher find_launcher() {
    if (launch_variable("SYSTEMD_EXEC_PID") == std::to_string(::getpid())) {
        return {"systemd", system_unit_of_process()};
    }
    if (::getpid() == 1) {
        return {launch_variable("KUBERNETES_SERVICE_HOST").empty() ? "container" : "kubernetes",
                {}};
    }
    return {has_pid_file_of_deploy_up() ? "deploy/up" : "other", {}};
}

}  // namespace cairn::server
