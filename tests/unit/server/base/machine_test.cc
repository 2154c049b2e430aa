#include "server/base/machine.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <string>

#include <doctest/doctest.h>
#include <unistd.h>

namespace cairn::server {
namespace {

namespace fs = std::filesystem;

// The files in proc and sys of a process with these cgroups and mounts.
struct Machine {
    Machine(const std::string& cgroups, const std::string& mounts) {
        write("proc/self/cgroup", cgroups);
        write("proc/self/mountinfo",
              "22 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw\n" + mounts);
    }
    ~Machine() { fs::remove_all(root); }
    Machine(const Machine&) = delete;
    Machine& operator=(const Machine&) = delete;

    void write(const std::string& path, const std::string& line) const {
        fs::create_directories((root / path).parent_path());
        std::ofstream(root / path) << line << "\n";
    }
    void set(const std::string& file, const std::string& line) const {
        write("sys/fs/cgroup/" + file, line);
    }
    std::uint64_t memory() const { return usable_memory_bytes(root); }
    unsigned cpus() const { return usable_cpus(root); }

    const fs::path root =
        fs::temp_directory_path() / ("cairn-machine-" + std::to_string(::getpid()));
    // Without any file.
    const std::uint64_t all_memory = usable_memory_bytes(root / "none");
    const unsigned all_cpus = usable_cpus(root / "none");
};

constexpr const char* v2_mount = "30 22 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw";

std::string v1_mounts(const std::string& top) {
    return "31 30 0:27 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n"
           "32 30 0:28 " +
           top +
           " /sys/fs/cgroup/cpuset rw - cgroup cgroup rw,cpuset\n"
           "33 30 0:29 " +
           top +
           " /sys/fs/cgroup/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct\n"
           "34 30 0:30 " +
           top + " /sys/fs/cgroup/memory rw master:9 - cgroup cgroup rw,memory";
}

TEST_CASE("machine: the unwritten bytes are the dirty pages and those being written") {
    const Machine machine("", "");
    CHECK(unwritten_bytes(machine.root) == UINT64_MAX);
    machine.write("proc/meminfo",
                  "Cached: 9 kB\nDirty:   3 kB\nWriteback: 2 kB\nWritebackTmp: 7 kB");
    CHECK(unwritten_bytes(machine.root) == 5 * 1024);
}

}  // namespace

TEST_CASE("machine: the smallest limit of a cgroup v2 and its parents counts") {
    const Machine machine("0::/system.slice/cairn.service", v2_mount);
    REQUIRE(machine.all_memory > 3'000'000);
    machine.set("system.slice/cairn.service/memory.max", "max");
    machine.set("system.slice/cairn.service/cpu.max", "max 100000");
    machine.set("user.slice/memory.max", "1000");
    CHECK(machine.memory() == machine.all_memory);
    CHECK(machine.cpus() == machine.all_cpus);
    machine.set("system.slice/cairn.service/memory.max", "3000000");
    machine.set("system.slice/cairn.service/cpu.max", "150000 100000");
    CHECK(machine.memory() == 3'000'000);
    CHECK(machine.cpus() == std::min(machine.all_cpus, 2U));
    machine.set("system.slice/memory.max", "2000000");
    machine.set("system.slice/cpu.max", "10000 100000");
    CHECK(machine.memory() == 2'000'000);
    CHECK(machine.cpus() == 1);
    machine.set("system.slice/cairn.service/memory.high", "1000000");
    CHECK(machine.memory() == 1'000'000);
}

TEST_CASE("machine: a container sees its own cgroup v2 as the root") {
    const Machine machine("0::/", v2_mount);
    machine.set("memory.max", "3000000");
    machine.set("cpu.max", "100000 100000");
    CHECK(machine.memory() == 3'000'000);
    CHECK(machine.cpus() == 1);
}

TEST_CASE("machine: cgroup v1 has a hierarchy for each controller") {
    const Machine machine("5:cpuset:/other\n4:cpu,cpuacct:/a/b\n3:memory:/c/d\n0::/e",
                          v1_mounts("/"));
    machine.set("memory/c/d/memory.limit_in_bytes", "9223372036854771712");
    machine.set("cpu,cpuacct/a/b/cpu.cfs_quota_us", "-1");
    machine.set("cpu,cpuacct/a/b/cpu.cfs_period_us", "100000");
    CHECK(machine.memory() == machine.all_memory);
    CHECK(machine.cpus() == machine.all_cpus);
    machine.set("memory/c/memory.limit_in_bytes", "3000000");
    machine.set("cpu,cpuacct/a/b/cpu.cfs_quota_us", "50000");
    CHECK(machine.memory() == 3'000'000);
    CHECK(machine.cpus() == 1);
}

TEST_CASE("machine: a container has only its own part of cgroup v1 mounted") {
    const Machine machine("4:cpu,cpuacct:/docker/1f\n3:memory:/docker/1f/inner",
                          v1_mounts("/docker/1f"));
    machine.set("memory/memory.limit_in_bytes", "3000000");
    machine.set("cpu,cpuacct/cpu.cfs_quota_us", "100000");
    machine.set("cpu,cpuacct/cpu.cfs_period_us", "100000");
    CHECK(machine.memory() == 3'000'000);
    CHECK(machine.cpus() == 1);
    machine.set("memory/inner/memory.limit_in_bytes", "2000000");
    CHECK(machine.memory() == 2'000'000);
}

TEST_CASE("machine: the limit of a cgroup v1 above the container's counts") {
    const Machine machine("3:memory:/pod/1f", v1_mounts("/pod/1f"));
    machine.set("memory/memory.limit_in_bytes", "9223372036854771712");
    machine.set("memory/memory.stat", "cache 5\nhierarchical_memory_limit 9223372036854771712");
    CHECK(machine.memory() == machine.all_memory);
    machine.set("memory/memory.stat",
                "cache 0\nhierarchical_memory_limit 3000000\nhierarchical_memsw_limit 1\nrss 7");
    CHECK(machine.memory() == 3'000'000);
}

TEST_CASE("machine: files that make no sense are no limit") {
    const Machine machine("nonsense\n0::/a", std::string("-\n\n") + v2_mount);
    machine.set("a/memory.max", "");
    machine.set("a/cpu.max", "100000 0");
    CHECK(machine.memory() == machine.all_memory);
    CHECK(machine.cpus() == machine.all_cpus);
}

}  // namespace cairn::server
