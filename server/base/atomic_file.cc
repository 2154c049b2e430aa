#include "server/base/atomic_file.h"

#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <filesystem>
#include <utility>

#include <sys/stat.h>
#include <unistd.h>

namespace cairn::server {

namespace {

std::atomic<const AtomicFile*> last_opened_file = nullptr;

}  // namespace

void AtomicFile::remove_and_end(int signal) {
    if (const AtomicFile* const file = last_opened_file; file != nullptr && file->owns_temporary_) {
        ::unlinkat(file->directory_, file->temporary_path_.c_str(), 0);
    }
    std::signal(signal, SIG_DFL);
    std::raise(signal);
}

AtomicFile::AtomicFile(std::string path, std::string temporary_path, int directory)
    : path_(std::move(path)), temporary_path_(std::move(temporary_path)), directory_(directory) {}

AtomicFile::~AtomicFile() {
    if (owns_temporary_) {
        ::unlinkat(directory_, temporary_path_.c_str(), 0);
    }
    const AtomicFile* self = this;
    last_opened_file.compare_exchange_strong(self, nullptr);
}

bool AtomicFile::open(mode_t mode) {
    last_opened_file = this;
    for (const int signal : {SIGINT, SIGTERM, SIGQUIT, SIGHUP, SIGPIPE, SIGXFSZ}) {
        struct sigaction before{};
        if (::sigaction(signal, nullptr, &before) == 0 && before.sa_handler == SIG_DFL) {
            std::signal(signal, remove_and_end);
        }
    }
    ::unlinkat(directory_, temporary_path_.c_str(), 0);
    file_ = Descriptor(::openat(directory_, temporary_path_.c_str(),
                                O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode));
    owns_temporary_ = file_.is_open();
    return owns_temporary_;
}

bool AtomicFile::close() {
    struct stat status{};
    if (::fsync(file_.get()) != 0 || ::fstat(file_.get(), &status) != 0) {
        return false;
    }
    if (status.st_nlink == 0) {
        owns_temporary_ = false;
        errno = EBUSY;
        return false;
    }
    return file_.close();
}

bool AtomicFile::rename() {
    if ((file_.is_open() && !close()) ||
        ::renameat(directory_, temporary_path_.c_str(), directory_, path_.c_str()) != 0) {
        return false;
    }
    owns_temporary_ = false;
    return true;
}

bool AtomicFile::publish() {
    if (!rename()) {
        return false;
    }
    // A directory that can be written but not read can't be synced.
    const Descriptor parent(::openat(directory_,
                                     (std::filesystem::path(path_).parent_path() / ".").c_str(),
                                     O_RDONLY | O_CLOEXEC));
    return parent.is_open() ? ::fsync(parent.get()) == 0 || errno == EINVAL : errno == EACCES;
}

}  // namespace cairn::server
