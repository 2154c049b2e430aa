#include "server/client/files/temporary_files.h"

#include <cstddef>
#include <memory>

#include <dirent.h>
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "server/base/printable.h"
#include "server/base/random_number.h"

namespace cairn::client {
namespace {

constexpr std::string_view temporary_prefix = ".cairn-";

}  // namespace

std::string new_temporary_name() {
    return std::string(temporary_prefix) + server::hexadecimal(server::random_number());
}

bool is_temporary_name(std::string_view file_name) {
    constexpr std::size_t digit_count = 16;
    return file_name.size() == temporary_prefix.size() + digit_count &&
           file_name.starts_with(temporary_prefix) &&
           file_name.find_first_not_of("0123456789abcdef", temporary_prefix.size()) ==
               std::string_view::npos;
}

// Where a file system has no locks, remove_abandoned_files() gets none either, and deletes nothing.
void mark_in_use(int descriptor) {
    ::flock(descriptor, LOCK_EX | LOCK_NB);
}

void remove_abandoned_files(const Descriptor& folder,
                            const std::function<bool(const char*)>& is_value) {
    const int readable = ::openat(folder.get(), ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const auto close_folder = [](DIR* open) { ::closedir(open); };
    const std::unique_ptr<DIR, decltype(close_folder)> entries(::fdopendir(readable), close_folder);
    if (!entries) {
        const Descriptor closed(readable);
        return;
    }
    // NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread has these entries
    while (const dirent* const entry = ::readdir(entries.get())) {
        const char* const name = &entry->d_name[0];
        if (is_temporary_name(name) && !is_value(name)) {
            const Descriptor file(
                ::openat(folder.get(), name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
            if (file.is_open() && ::flock(file.get(), LOCK_SH | LOCK_NB) == 0) {
                ::unlinkat(folder.get(), name, 0);
            }
        }
    }
}

}  // namespace cairn::client
