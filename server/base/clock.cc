#include "server/base/clock.h"

#include <ctime>
#include <fstream>

namespace cairn::server {

namespace {

std::int64_t read_ns(clockid_t clock) {
    timespec time{};
    ::clock_gettime(clock, &time);
    return static_cast<std::int64_t>(time.tv_sec) * 1'000'000'000 + time.tv_nsec;
}

class SystemClock final : public Clock {
 public:
    std::int64_t steady_ns() override { return read_ns(CLOCK_BOOTTIME); }
    std::int64_t utc_ns() override { return read_ns(CLOCK_REALTIME); }
    std::uint64_t boot_id() override {
        static const std::uint64_t id = [] {
            std::uint64_t first_digits = 0;
            std::ifstream("/proc/sys/kernel/random/boot_id") >> std::hex >> first_digits;
            return first_digits;
        }();
        return id;
    }
};

}  // namespace

Clock& system_clock() {
    static SystemClock clock;
    return clock;
}

}  // namespace cairn::server
