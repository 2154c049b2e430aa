// Metrics of the process, from /proc. A figure that can't be read is left out.

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <sstream>
#include <string>
#include <vector>

#include <sys/resource.h>
#include <unistd.h>

#include "server/base/version.h"
#include "server/observe/metrics.h"

namespace cairn::server {
namespace {

// The fields of /proc/self/stat after the process name, which may contain spaces. The first is
// field 3 in proc(5).
std::vector<std::string> stat_fields() {
    std::string text;
    std::getline(std::ifstream("/proc/self/stat"), text, '\0');
    std::istringstream rest(text.substr(text.rfind(')') + 1));
    return {std::istream_iterator<std::string>(rest), std::istream_iterator<std::string>()};
}

double boot_time_s() {
    std::ifstream stat("/proc/stat");
    for (std::string line; std::getline(stat, line);) {
        if (line.starts_with("btime ")) {
            return std::strtod(line.c_str() + 6, nullptr);
        }
    }
    return 0;
}

std::uint64_t count_open_files() {
    std::uint64_t count = 0;
    std::error_code error;
    for (std::filesystem::directory_iterator it("/proc/self/fd", error), end; !error && it != end;
         it.increment(error)) {
        ++count;
    }
    return count == 0 ? 0 : count - 1;  // without the one of this loop
}

}  // namespace

void add_process_metrics(MetricsBuilder& out) {
    out.gauge("cairn_build_info", "Version of this node, as a label; the value is always 1.");
    out.add(1, {{"version", program_version}});
    const std::vector<std::string> fields = stat_fields();
    const auto field = [&](std::size_t number) {  // as in proc(5)
        return std::strtod(fields[number - 3].c_str(), nullptr);
    };
    if (fields.size() > 24 - 3) {
        const auto ticks_per_s = static_cast<double>(::sysconf(_SC_CLK_TCK));
        out.counter("cairn_process_cpu_seconds_total",
                    "CPU time used by the process, user and system.",
                    (field(14) + field(15)) / ticks_per_s);
        out.gauge("cairn_process_resident_memory_bytes", "Resident memory of the process.",
                  field(24) * static_cast<double>(::sysconf(_SC_PAGE_SIZE)));
        out.gauge("cairn_process_virtual_memory_bytes", "Virtual memory of the process.",
                  field(23));
        out.gauge("cairn_process_threads", "Threads of the process.", field(20));
        if (const double boot_s = boot_time_s(); boot_s > 0) {
            out.gauge("cairn_process_start_time_seconds", "Unix time at which the process started.",
                      boot_s + field(22) / ticks_per_s);
        }
    }
    if (const std::uint64_t open = count_open_files(); open > 0) {
        out.gauge("cairn_process_open_fds", "Open file descriptors, including sockets.", open);
    }
    rlimit limit{};
    if (::getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        out.gauge("cairn_process_max_fds", "Limit of open file descriptors.", limit.rlim_cur);
    }
}

void add_certificate_metrics(const std::vector<const raft::TlsIdentity*>& identities,
                             MetricsBuilder& out) {
    std::int64_t first_s = 0;
    for (const raft::TlsIdentity* identity : identities) {
        if (identity != nullptr) {
            const std::int64_t expires_s = identity->get()->expires_s();
            first_s = first_s == 0 ? expires_s : std::min(first_s, expires_s);
        }
    }
    out.gauge("cairn_certificate_expiry_timestamp_seconds",
              "Unix time at which the first certificate that this node "
              "depends on expires, including CAs; 0 without TLS.",
              first_s);
}

}  // namespace cairn::server
