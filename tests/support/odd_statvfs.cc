// With LD_PRELOAD, statvfs() reports the five numbers in ODD_STATVFS: the block size, all and free
// blocks, all and free inodes.
#include <cstdlib>
#include <sstream>

#include <sys/statvfs.h>

extern "C" int statvfs(const char* /*path*/, struct statvfs* buf) noexcept {
    const char* const text = ::secure_getenv("ODD_STATVFS");
    std::istringstream numbers(text == nullptr ? "" : text);
    *buf = {};
    numbers >> buf->f_frsize >> buf->f_blocks >> buf->f_bfree >> buf->f_files >> buf->f_ffree;
    buf->f_bavail = buf->f_bfree;
    buf->f_favail = buf->f_ffree;
    return 0;
}
