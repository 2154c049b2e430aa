#include "server/tools/private_directory.h"

#include <array>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <utility>
#include <vector>

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "raft/disk/file_system.h"

namespace cairn::server {
namespace {

constexpr const char* private_directory_prefix = "cairn-decrypted-download.";

int open_private_directory(const std::string& path) {
    return ::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
}

void remove_private_directory(const std::string& path) {
    std::error_code error;
    std::filesystem::remove_all(path, error);
    if (error && error != std::errc::no_such_file_or_directory) {
        std::fprintf(stderr, "cairn: warning: can't remove the decrypted files in %s: %s\n",
                     path.c_str(), error.message().c_str());
    }
}

void remove_abandoned_directories(const std::filesystem::path& parent) {
    const auto names = raft::posix_file_system().list(parent);
    for (const std::string& name : names ? *names : std::vector<std::string>()) {
        if (!name.starts_with(private_directory_prefix)) {
            continue;
        }
        const Descriptor directory(open_private_directory(parent / name));
        struct stat status{};
        std::error_code error;
        // An empty directory may be so new that its process hasn't locked it yet.
        if (directory.is_open() && ::fstat(directory.get(), &status) == 0 &&
            status.st_uid == ::geteuid() && !std::filesystem::is_empty(parent / name, error) &&
            !error && ::flock(directory.get(), LOCK_EX | LOCK_NB) == 0) {
            remove_private_directory(parent / name);
        }
    }
}

[[noreturn]] void remove_when_closed(int pipe, const std::string& path) {
    ::setsid();
    for (const int signal : {SIGINT, SIGTERM, SIGHUP}) {
        std::signal(signal, SIG_IGN);
    }
    ::dup2(pipe, STDIN_FILENO);
    ::closefrom(STDERR_FILENO + 1);  // the parent's locks must end with the parent
    char byte = 0;
    while (::read(STDIN_FILENO, &byte, 1) < 0 && errno == EINTR) {
    }
    remove_private_directory(path);
    ::_exit(0);
}

}  // namespace

PrivateDirectory::PrivateDirectory(std::string path)
    : path_(std::move(path)), lock_(open_private_directory(path_)) {
    ::flock(lock_.get(), LOCK_EX);  // where locks fail, no directory counts as abandoned
}

Expected<std::unique_ptr<PrivateDirectory>> PrivateDirectory::create(const std::string& place) {
    std::error_code code;
    std::filesystem::path parent =
        place.empty() ? std::filesystem::temp_directory_path(code) : std::filesystem::path(place);
    parent = code ? parent : std::filesystem::absolute(parent, code);
    std::string path = (parent / private_directory_prefix).string() + "XXXXXX";
    if (code || ::mkdtemp(path.data()) == nullptr) {
        return Error::unavailable("can't create a temporary directory: " +
                                  (code ? code.message() : std::strerror(errno)) +
                                  (place.empty() ? "; set TMPDIR to a writable one" : ""));
    }
    std::unique_ptr<PrivateDirectory> directory(new PrivateDirectory(std::move(path)));
    if (!directory->start_cleaner()) {
        return Error::unavailable(std::string("can't start a process: ") + std::strerror(errno));
    }
    remove_abandoned_directories(parent);
    return directory;
}

// Child processes inherit the pipe, so the cleaner also waits until rclone has stopped writing.
bool PrivateDirectory::start_cleaner() {
    std::array<int, 2> ends{};
    if (::pipe(ends.data()) != 0) {
        return false;
    }
    pipe_ = Descriptor(ends[1]);
    cleaner_ = ::fork();
    if (cleaner_ == 0) {
        pipe_.close();
        remove_when_closed(ends[0], path_);
    }
    ::close(ends[0]);
    return cleaner_ > 0;
}

PrivateDirectory::~PrivateDirectory() {
    remove_private_directory(path_);
    if (cleaner_ > 0) {
        ::kill(cleaner_, SIGKILL);
        ::waitpid(cleaner_, nullptr, 0);
    }
}

}  // namespace cairn::server
