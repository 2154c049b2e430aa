// How much of the machine this process may use. Reads /proc and /sys; for any thread.
#pragma once

#include <cstdint>
#include <string>

namespace cairn::server {

// `root` is the directory that has proc and sys. What can't be read counts as no limit.

// The smallest of the machine's memory, the limits of the process's cgroup and its parents (v1 or
// v2), and its resource limits for resident memory, data and address space.
std::uint64_t usable_memory_bytes(const std::string& root = "");

// The CPUs of the process's affinity, or the quota of its cgroups, rounded up. At least 1.
unsigned usable_cpus(const std::string& root = "");

// What all programs have written and the kernel hasn't put on the disks yet. UINT64_MAX: unknown.
std::uint64_t unwritten_bytes(const std::string& root = "");

}  // namespace cairn::server
