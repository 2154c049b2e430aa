// Preloaded into a process: shifts its wall clock by the seconds in the file that CLOCK_SHIFT_FILE
// names. A second number shifts CLOCK_BOOTTIME, so "60 60" is a minute of sleep. It allocates
// nothing, because jemalloc reads the clock while it starts; libfaketime hangs there.
#include <array>
#include <cstdlib>
#include <ctime>

#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace {

long shift_seconds(clockid_t clock) {
    const char* const path = std::getenv("CLOCK_SHIFT_FILE");
    const int file = path == nullptr ? -1 : ::open(path, O_RDONLY | O_CLOEXEC);
    std::array<char, 32> text{};
    if (file < 0 || ::read(file, text.data(), text.size() - 1) <= 0) {
        std::abort();
    }
    ::close(file);
    char* rest = nullptr;
    const long wall_seconds = std::strtol(text.data(), &rest, 10);
    return clock == CLOCK_BOOTTIME ? std::strtol(rest, nullptr, 10) : wall_seconds;
}

}  // namespace

extern "C" int clock_gettime(clockid_t clock, timespec* now) {
    const auto result = static_cast<int>(::syscall(SYS_clock_gettime, clock, now));
    if (result == 0 &&
        (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE || clock == CLOCK_BOOTTIME)) {
        now->tv_sec += shift_seconds(clock);
    }
    return result;
}

extern "C" time_t time(time_t* out) {
    timespec now{};
    clock_gettime(CLOCK_REALTIME, &now);
    return out == nullptr ? now.tv_sec : *out = now.tv_sec;
}
