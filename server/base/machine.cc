#include "server/base/machine.h"

#include <algorithm>
#include <fstream>
#include <optional>
#include <sstream>
#include <thread>
#include <vector>

#include <sched.h>
#include <sys/resource.h>
#include <unistd.h>

namespace cairn::server {
namespace {

// `list` is separated by commas.
bool has_word(const std::string& list, const std::string& word) {
    return ("," + list + ",").find("," + word + ",") != std::string::npos;
}

struct Cgroup {
    std::string path;
    bool is_v2 = false;
};

// The process's cgroup for a controller; see cgroups(7). One of v1 counts if there is both.
std::optional<Cgroup> own_cgroup(const std::string& root, const std::string& controller) {
    std::optional<Cgroup> found;
    std::ifstream file(root + "/proc/self/cgroup");
    for (std::string id, controllers, path; std::getline(file, id, ':') &&
                                            std::getline(file, controllers, ':') &&
                                            std::getline(file, path);) {
        if (has_word(controllers, controller)) {
            return Cgroup{path, false};
        }
        if (controllers.empty()) {
            found = Cgroup{path, true};
        }
    }
    return found;
}

// The directories of that cgroup and of its parents, as far as they are mounted. A container often
// has only its own. proc_pid_mountinfo(5) has the format.
std::vector<std::string> cgroup_directories(const std::string& root,
                                            const std::string& controller) {
    const std::optional<Cgroup> own = own_cgroup(root, controller);
    std::vector<std::string> directories;
    std::ifstream mounts(root + "/proc/self/mountinfo");
    for (std::string line; own && std::getline(mounts, line);) {
        std::string skipped;
        std::string top;
        std::string mount_point;
        std::string type;
        std::string options;
        std::istringstream(line) >> skipped >> skipped >> skipped >> top >> mount_point;
        std::istringstream(line.substr(std::min(line.find(" - "), line.size()))) >> skipped >>
            type >> skipped >> options;
        if (own->is_v2 ? type != "cgroup2" : type != "cgroup" || !has_word(options, controller)) {
            continue;
        }
        top = top == "/" ? "" : top;
        const bool is_below = (own->path + "/").starts_with(top + "/");
        std::string path = is_below ? own->path.substr(top.size()) : "";
        mount_point.insert(0, root);
        for (; !path.empty(); path.resize(std::min(path.rfind('/'), path.size() - 1))) {
            directories.push_back(mount_point + path);
        }
        directories.push_back(mount_point);
    }
    return directories;
}

// The positive numbers at the beginning of a file. "max" and -1 mean no limit.
std::vector<std::uint64_t> numbers_in(const std::string& path) {
    std::vector<std::uint64_t> numbers;
    std::ifstream file(path);
    for (std::int64_t number = 0; file >> number && number > 0;) {
        numbers.push_back(static_cast<std::uint64_t>(number));
    }
    return numbers;
}

std::uint64_t resource_limit(int resource) {
    rlimit limit{};
    return ::getrlimit(resource, &limit) == 0 ? limit.rlim_cur : UINT64_MAX;
}

}  // namespace

std::uint64_t usable_memory_bytes(const std::string& root) {
    std::uint64_t bytes = static_cast<std::uint64_t>(::sysconf(_SC_PHYS_PAGES)) *
                          static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
    for (const std::string& directory : cgroup_directories(root, "memory")) {
        // Beyond memory.high the kernel slows a process down until it misses its heartbeats.
        for (const char* file : {"/memory.max", "/memory.high", "/memory.limit_in_bytes"}) {
            for (const std::uint64_t limit : numbers_in(directory + file)) {
                bytes = std::min(bytes, limit);
            }
        }
        // The limit of v1's parents, also of those that a container can't see.
        std::ifstream statistics(directory + "/memory.stat");
        std::string name;
        for (std::uint64_t number = 0; statistics >> name >> number;) {
            bytes = name == "hierarchical_memory_limit" ? std::min(bytes, number) : bytes;
        }
    }
    return std::min({bytes, resource_limit(RLIMIT_RSS), resource_limit(RLIMIT_DATA),
                     resource_limit(RLIMIT_AS)});
}

unsigned usable_cpus(const std::string& root) {
    cpu_set_t allowed;
    // It fails only on a machine with more than 1,024 CPUs.
    std::uint64_t cpus = ::sched_getaffinity(0, sizeof allowed, &allowed) == 0
                             ? static_cast<unsigned>(CPU_COUNT(&allowed))
                             : std::thread::hardware_concurrency();
    for (const std::string& directory : cgroup_directories(root, "cpu")) {
        std::vector<std::uint64_t> quota_and_period;
        for (const char* file : {"/cpu.max", "/cpu.cfs_quota_us", "/cpu.cfs_period_us"}) {
            const std::vector<std::uint64_t> numbers = numbers_in(directory + file);
            quota_and_period.insert(quota_and_period.end(), numbers.begin(), numbers.end());
        }
        if (quota_and_period.size() == 2) {
            cpus = std::min(cpus, (quota_and_period[0] - 1) / quota_and_period[1] + 1);
        }
    }
    return static_cast<unsigned>(std::max<std::uint64_t>(cpus, 1));
}

std::uint64_t unwritten_bytes(const std::string& root) {
    std::ifstream file(root + "/proc/meminfo");
    std::uint64_t bytes = 0;
    int found_count = 0;
    for (std::string line; std::getline(file, line);) {
        if (line.starts_with("Dirty:") || line.starts_with("Writeback:")) {
            std::uint64_t kibibytes = 0;
            found_count += std::istringstream(line.substr(line.find(':') + 1)) >> kibibytes ? 1 : 0;
            bytes += kibibytes << 10U;
        }
    }
    return found_count == 2 ? bytes : UINT64_MAX;
}

}  // namespace cairn::server
