#include "server/base/atomic_file.h"

#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <filesystem>
#include <mutex>
#include <utility>

#include <sys/stat.h>
#include <unistd.h>

namespace cairn::server {

namespace {

std::atomic<AtomicFile*> newest_atomic_file = nullptr;
std::mutex atomic_files_mutex;  // for changes of the list, which the signal handler only reads

}  // namespace

void AtomicFile::remove_and_end(int signal) {
    for (const AtomicFile* file = newest_atomic_file; file != nullptr; file = file->earlier_) {
        if (file->owns_temporary_) {
            ::unlinkat(file->directory_, file->temporary_path_.c_str(), 0);
        }
    }
    std::signal(signal, SIG_DFL);
    std::raise(signal);
}

AtomicFile::AtomicFile(std::string path, std::string temporary_path, int directory)
    : path_(std::move(path)), temporary_path_(std::move(temporary_path)), directory_(directory) {
    const std::lock_guard lock(atomic_files_mutex);
    earlier_ = newest_atomic_file.load();
    newest_atomic_file = this;
}

AtomicFile::~AtomicFile() {
    if (owns_temporary_) {
        ::unlinkat(directory_, temporary_path_.c_str(), 0);
    }
    const std::lock_guard lock(atomic_files_mutex);
    std::atomic<AtomicFile*>* link = &newest_atomic_file;
    while (*link != this) {
        link = &link->load()->earlier_;
    }
    *link = earlier_.load();
}

bool AtomicFile::open(mode_t mode) {
    for (const int signal : {SIGINT, SIGTERM, SIGQUIT, SIGHUP, SIGPIPE, SIGXFSZ}) {
        struct sigaction before{};
        if (::sigaction(signal, nullptr, &before) == 0 && before.sa_handler == SIG_DFL) {
            std::signal(signal, remove_and_end);
        }
    }
    owns_temporary_ = true;  // a signal can arrive before openat() has returned
    const auto create = [&] {
        file_ = Descriptor(::openat(directory_, temporary_path_.c_str(),
                                    O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode));
    };
    create();
    if (!file_.is_open() && errno == EEXIST) {
        ::unlinkat(directory_, temporary_path_.c_str(), 0);
        create();
    }
    owns_temporary_ = file_.is_open();
    return owns_temporary_;
}

bool AtomicFile::close() {
    return ::fsync(file_.get()) == 0 && close_if_named();
}

// Before Linux 5.8, syncfs() doesn't report a failed write. This call does, but sandboxes may lack
// it.
bool AtomicFile::close_synced() {
    if (::sync_file_range(file_.get(), 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE) == 0) {
        return close_if_named();
    }
    return (errno == ENOSYS || errno == EPERM) && close();
}

bool AtomicFile::close_if_named() {
    struct stat status{};
    if (::fstat(file_.get(), &status) != 0) {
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
