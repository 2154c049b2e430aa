#include "server/observe/log_writer.h"

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstring>
#include <utility>

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

namespace cairn::server {
namespace {

constexpr auto flush_time = std::chrono::seconds(1);
constexpr int poll_ms = 100;

std::uint64_t count_lines(std::string_view text) {
    return static_cast<std::uint64_t>(std::ranges::count(text, '\n'));
}

}  // namespace

int open_log_file(const std::string& path) {
    // O_NONBLOCK: a pipe without a reader is an error, not a reason to wait.
    return ::open(path.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0640);
}

LogWriter::LogWriter(int file, std::string path, std::chrono::milliseconds gather_time)
    : path_(std::move(path)), gather_time_(gather_time), file_(file) {
    thread_ = std::thread([this] { run(); });
}

LogWriter::~LogWriter() {
    flush();
    {
        const std::lock_guard lock(mutex_);
        stopping_ = true;
    }
    wake_.notify_one();
    thread_.join();
    if (!path_.empty()) {
        ::close(file_);
    }
}

void LogWriter::write(std::string_view line) {
    bool wake = false;
    {
        const std::lock_guard lock(mutex_);
        if (waiting_.size() + line.size() > buffered_bytes_max) {
            dropped_.add();
            return;
        }
        wake = waiting_.empty();
        waiting_ += line;
    }
    if (wake) {
        wake_.notify_one();
    }
}

void LogWriter::reopen() {
    {
        const std::lock_guard lock(mutex_);
        reopen_ = !path_.empty();
    }
    wake_.notify_one();
}

void LogWriter::flush() {
    std::unique_lock lock(mutex_);
    written_.wait_for(lock, flush_time, [this] { return waiting_.empty() && writing_.empty(); });
}

void LogWriter::run() {
    pthread_setname_np(pthread_self(), "cairn-log");
    std::unique_lock lock(mutex_);
    while (true) {
        wake_.wait(lock, [this] { return stopping_ || reopen_ || !waiting_.empty(); });
        if (stopping_) {
            return;
        }
        wake_.wait_for(lock, gather_time_, [this] { return stopping_ || reopen_; });
        const bool reopen = std::exchange(reopen_, false);
        std::swap(waiting_, writing_);
        lock.unlock();
        const std::uint64_t lost = count_lines(write_out(writing_));
        if (reopen) {
            open_again();
        }
        lock.lock();
        lines_.add(count_lines(writing_) - lost);
        dropped_.add(lost);
        writing_.clear();
        written_.notify_all();
    }
}

// Returns what couldn't be written.
std::string_view LogWriter::write_out(std::string_view lines) {
    while (!lines.empty() && !stopping_) {
        pollfd wanted{.fd = file_, .events = POLLOUT, .revents = 0};
        if (::poll(&wanted, 1, poll_ms) <= 0) {
            continue;
        }
        // A writable pipe takes this much without blocking. Whole lines, because other processes
        // may write to the same pipe.
        const std::string_view part = lines.substr(0, PIPE_BUF);
        const std::size_t line_end = part.rfind('\n');
        const ssize_t written = ::write(
            file_, part.data(), line_end == std::string_view::npos ? part.size() : line_end + 1);
        if (written >= 0) {
            lines.remove_prefix(static_cast<std::size_t>(written));
            failed_ = false;
        } else if (errno != EINTR && errno != EAGAIN) {
            if (!std::exchange(failed_, true)) {
                spdlog::warn("can't write to the log {}: {}; lines are lost",
                             path_.empty() ? "on stderr" : path_, std::strerror(errno));
            }
            break;
        }
    }
    return lines;
}

void LogWriter::open_again() {
    const int opened = open_log_file(path_);
    if (opened < 0) {
        spdlog::warn("can't reopen the log {}: {}; still writing to the old file", path_,
                     std::strerror(errno));
        return;
    }
    ::close(file_);
    file_ = opened;
}

}  // namespace cairn::server
