#include "server/client/terminal/output.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <iostream>
#include <optional>
#include <utility>

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fsm/types.h"
#include "raft/base/descriptor.h"
#include "server/base/byte_size.h"
#include "server/base/machine.h"
#include "server/base/printable.h"
#include "server/client/terminal/failure.h"

namespace cairn::client {
namespace {

// A request is copied several times on its way to the socket.
std::size_t request_memory_bytes() {
    static const std::size_t bytes = server::usable_memory_bytes() / 8;
    return bytes;
}

server::Error too_large_input(const std::string& what, std::size_t bytes_max) {
    return server::Error::refused(
        server::printable(what) + ": too large; the limit is " + server::byte_size_text(bytes_max) +
        (bytes_max == request_memory_bytes() ? " with the memory of this machine" : ""));
}

// Only input that exceeds `bytes_max` gives an error of the kind `refused`.
server::Expected<std::string> read_whole(int descriptor, const std::string& what,
                                         std::size_t bytes_max) {
    std::string bytes;
    if (struct stat status{}; ::fstat(descriptor, &status) == 0 && S_ISREG(status.st_mode)) {
        const off_t left = std::max<off_t>(status.st_size - ::lseek(descriptor, 0, SEEK_CUR), 0);
        if (std::cmp_greater(left, bytes_max)) {
            return too_large_input(what, bytes_max);
        }
        bytes.reserve(static_cast<std::size_t>(left));
    }
    std::array<char, 65536> piece;
    while (const ssize_t size = ::read(descriptor, piece.data(), piece.size())) {
        if (size > 0 && bytes.size() + static_cast<std::size_t>(size) > bytes_max) {
            return too_large_input(what, bytes_max);
        }
        if (size > 0) {
            bytes.append(piece.data(), static_cast<std::size_t>(size));
        } else if (errno != EINTR) {
            return system_failure(what);
        }
    }
    return bytes;
}

}  // namespace

std::string system_error(const std::string& what) {
    return server::printable(what) + ": " + std::strerror(errno);
}

void reserve_standard_streams() {
    for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
        if (::fcntl(stream, F_GETFD) < 0) {
            ::open("/dev/null", (stream == STDIN_FILENO ? O_WRONLY : O_RDONLY) | O_CLOEXEC);
        }
    }
}

void make_new_output_private() {
    struct stat status{};
    const bool is_new_and_shared = ::fstat(STDOUT_FILENO, &status) == 0 &&
                                   S_ISREG(status.st_mode) && status.st_size == 0 &&
                                   (status.st_mode & S_IRWXO) != 0;
    if (is_new_and_shared && ::fchmod(STDOUT_FILENO, status.st_mode & S_IRWXU) != 0) {
        complain(system_error("can't make the output file private"));
    }
}

bool is_standard_output(const std::string& path) {
    struct stat named{};
    struct stat standard{};
    return path == "-" ||
           (::stat(path.c_str(), &named) == 0 && ::fstat(STDOUT_FILENO, &standard) == 0 &&
            named.st_dev == standard.st_dev && named.st_ino == standard.st_ino);
}

bool write_whole(int descriptor, std::string_view bytes) {
    while (!bytes.empty()) {
        const ssize_t written = ::write(descriptor, bytes.data(), bytes.size());
        if (written >= 0) {
            bytes.remove_prefix(static_cast<std::size_t>(written));
        } else if (errno == EAGAIN) {  // another program has made the pipe non-blocking
            pollfd room{descriptor, POLLOUT, 0};
            ::poll(&room, 1, -1);
        } else if (errno != EINTR) {
            return false;
        }
    }
    return true;
}

bool is_terminal() {
    return isatty(STDOUT_FILENO) == 1;
}

bool is_screen(int stream) {
    const char* const variable = std::getenv("CI");  // NOLINT(concurrency-mt-unsafe)
    const std::string_view ci = variable == nullptr ? "" : variable;
    return ::isatty(stream) == 1 && (ci.empty() || ci == "false" || ci == "0");
}

bool print(std::string_view text) {
    if (write_whole(STDOUT_FILENO, text)) {
        return true;
    }
    complain(system_error("can't write to standard output"));
    return false;
}

int printed(std::string_view text, int status) {
    return print(text) ? status : exit_refused;
}

void complain(const std::string& reason) {
    std::fprintf(stderr, "cairn: %s\n", reason.c_str());
}

bool overwrite_file(int descriptor, std::string_view bytes) {
    struct stat status{};
    if (::fstat(descriptor, &status) != 0 || !S_ISREG(status.st_mode)) {
        return write_whole(descriptor, bytes);
    }
    // Other errors only mean that the file system can't reserve space.
    if (!bytes.empty() && ::fallocate(descriptor, FALLOC_FL_KEEP_SIZE, 0, std::ssize(bytes)) != 0 &&
        (errno == ENOSPC || errno == EDQUOT || errno == EFBIG)) {
        return false;
    }
    return write_whole(descriptor, bytes) &&
           (status.st_size <= std::ssize(bytes) || ::ftruncate(descriptor, std::ssize(bytes)) == 0);
}

std::string write_file(const std::string& path, std::string_view bytes, bool uses_umask) {
    Descriptor file(
        ::open(path.c_str(), O_WRONLY | O_CREAT | O_NOCTTY | O_CLOEXEC, new_file_mode(uses_umask)));
    const bool is_written = file.is_open() && overwrite_file(file.get(), bytes) && file.close();
    return is_written ? "" : system_error(path);
}

std::size_t sendable_bytes_max() {
    return std::min(fsm::value_bytes_max, request_memory_bytes());
}

server::Expected<std::string> read_file(const std::string& path, std::size_t bytes_max) {
    const Descriptor file(::open(path.c_str(), O_RDONLY | O_NOCTTY | O_CLOEXEC));
    return file.is_open() ? read_whole(file.get(), path, bytes_max) : system_failure(path);
}

std::size_t transaction_bytes_max() {
    // In JSON, one byte of a value can take six.
    return std::min(7 * fsm::value_bytes_max, request_memory_bytes());
}

std::string read_value(const std::string& path, std::size_t bytes_max) {
    server::Expected<std::string> bytes =
        path == "-" ? read_whole(STDIN_FILENO, "standard input", bytes_max)
                    : read_file(path, bytes_max);
    if (!bytes) {
        const bool is_too_large = bytes.error().kind == server::Error::Kind::refused;
        throw Failure(bytes.error().text, is_too_large ? exit_refused : exit_usage);
    }
    return *std::move(bytes);
}

bool can_prompt() {
    return ::isatty(STDIN_FILENO) != 0 && ::isatty(STDERR_FILENO) != 0;
}

std::optional<std::string> prompt(std::string_view question) {
    std::cerr << question << ' ';
    std::string reply;
    return std::getline(std::cin, reply) ? std::optional(reply) : std::nullopt;
}

bool confirm_at_terminal(std::string_view question) {
    const std::optional<std::string> reply =
        can_prompt() ? prompt(std::string(question) + " [y/N]") : std::nullopt;
    if (reply == "y" || reply == "Y" || reply == "yes") {
        return true;
    }
    complain("nothing was changed");
    return false;
}

}  // namespace cairn::client
