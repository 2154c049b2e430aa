#include "tests/scripts/runner/virtual_time.h"

#include <atomic>
#include <ctime>

#include "server/base/duration.h"

namespace cairn::scripts {
namespace {

constexpr std::int64_t start_utc_ns = 1'893'456'000 * server::ns_per_s;
constexpr std::int64_t start_boot_ns = 1000 * server::ns_per_s;

std::atomic<std::int64_t> since_start_ns = 0;

}  // namespace

void reset_time(std::int64_t early_ns) {
    since_start_ns = -early_ns;
}

void pass_time(std::int64_t duration_ns) {
    since_start_ns += duration_ns;
}

// The linker's option --wrap=clock_gettime sends the product's calls here, and prescribes the
// names. The gateway and the command line read the system's clock directly, so a Clock for the
// node alone would leave them in another year.
// NOLINTBEGIN(bugprone-reserved-identifier)
extern "C" int __real_clock_gettime(clockid_t clock, timespec* time);

extern "C" int __wrap_clock_gettime(clockid_t clock, timespec* time) {
    if (clock != CLOCK_REALTIME && clock != CLOCK_BOOTTIME) {
        return __real_clock_gettime(clock, time);
    }
    const std::int64_t now_ns =
        (clock == CLOCK_REALTIME ? start_utc_ns : start_boot_ns) + since_start_ns;
    *time = {.tv_sec = now_ns / server::ns_per_s, .tv_nsec = now_ns % server::ns_per_s};
    return 0;
}
// NOLINTEND(bugprone-reserved-identifier)

}  // namespace cairn::scripts
