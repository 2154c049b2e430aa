#include "server/client/processes/descendants.h"

#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <sstream>
#include <string>
#include <vector>

#include <dirent.h>
#include <fcntl.h>
#include <unistd.h>

#include "raft/base/descriptor.h"

namespace cairn::client {
namespace {

// Visits each as early as possible, which leaves it the least time to fork.
void visit_descendants(const std::set<pid_t>& spared,
                       const std::function<void(const ProcessEntry&)>& visit) {
    std::error_code error;
    const bool is_ours =
        std::filesystem::read_symlink("/proc/self", error) == std::to_string(::getpid());
    const std::unique_ptr<DIR, int (*)(DIR*)> directory(::opendir("/proc"), ::closedir);
    if (!is_ours || !directory) {
        return;
    }
    std::set<pid_t> family{::getpid()};
    // By parent. Ids wrap around, so a child can be listed before its parent.
    std::multimap<pid_t, ProcessEntry> others;
    while (const dirent* const entry = ::readdir(directory.get())) {
        const std::optional<ProcessEntry> listed = read_process(std::atoi(entry->d_name));
        if (!listed || spared.contains(listed->id)) {
            continue;
        }
        if (!family.contains(listed->parent)) {
            others.emplace(listed->parent, *listed);
            continue;
        }
        for (std::vector<ProcessEntry> found{*listed}; !found.empty();) {
            const ProcessEntry process = found.back();
            found.pop_back();
            visit(process);
            family.insert(process.id);
            while (const auto child = others.extract(process.id)) {
                found.push_back(child.mapped());
            }
        }
    }
}

}  // namespace

std::optional<ProcessEntry> read_process(pid_t id) {
    if (id <= 0) {
        return std::nullopt;
    }
    const std::string path = "/proc/" + std::to_string(id) + "/stat";
    const Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    std::array<char, 1024> bytes;
    const ssize_t size = ::read(file.get(), bytes.data(), bytes.size());
    const std::string line(bytes.data(), size < 0 ? 0 : static_cast<std::size_t>(size));
    // The program's name, in parentheses, can contain anything.
    std::istringstream fields(line.substr(line.rfind(')') + 1));
    const auto skip = [&fields](int count) {
        for (std::string field; count > 0; --count) {
            fields >> field;
        }
    };
    ProcessEntry process{.id = id};
    fields >> process.state >> process.parent >> process.group >> process.session;
    skip(15);  // to field 22 in proc_pid_stat(5)
    fields >> process.start_ticks;
    skip(10);  // to field 33
    fields >> process.ignored_signals;
    return fields ? std::optional(process) : std::nullopt;
}

std::vector<ProcessEntry> list_descendants() {
    std::vector<ProcessEntry> processes;
    visit_descendants({}, [&](const ProcessEntry& process) { processes.push_back(process); });
    return processes;
}

Killed kill_descendants(pid_t shared_session, const std::set<pid_t>& spared) {
    Killed killed;
    visit_descendants(spared, [&killed, shared_session](const ProcessEntry& process) {
        killed.found_any = true;
        // No fork escapes a signal to a group, so use it where the group has only descendants.
        const bool is_family = process.group == process.id || process.session != shared_session;
        if (is_family && process.group > 1 && process.group != ::getpgrp()) {
            ::kill(-process.group, SIGKILL);
        }
        if (::kill(process.id, SIGKILL) != 0 && errno == EPERM && process.state != 'Z') {
            killed.refused = process.id;
        }
    });
    return killed;
}

}  // namespace cairn::client
