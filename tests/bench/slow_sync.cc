// With LD_PRELOAD, each fdatasync() takes SLOW_SYNC_MS milliseconds longer, as on a network disk.
#include <cstdlib>

#include <sys/syscall.h>
#include <unistd.h>

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name)
extern "C" int fdatasync(int descriptor) {
    if (const char* const ms = std::getenv("SLOW_SYNC_MS")) {
        ::usleep(static_cast<useconds_t>(1000 * std::strtoul(ms, nullptr, 10)));
    }
    return static_cast<int>(::syscall(SYS_fdatasync, descriptor));
}
