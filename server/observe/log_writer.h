// Writes lines to a file, pipe or terminal on a thread of its own, because each of them can block.
//
// write() and reopen() never wait and are called from any thread. When more than
// buffered_bytes_max wait, or the file can't be written, lines are dropped and counted.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>

#include "raft/base/statistics.h"

namespace cairn::server {

class LogWriter {
 public:
    static constexpr std::size_t buffered_bytes_max = std::size_t{4} << 20;

    // `file` is a descriptor. With a `path`, this owns it, and can reopen it. Lines wait for
    // `gather_time` so that a busy log needs few writes.
    explicit LogWriter(int file, std::string path = {}, std::chrono::milliseconds gather_time = {});
    ~LogWriter();  // flushes
    LogWriter(const LogWriter&) = delete;
    LogWriter& operator=(const LogWriter&) = delete;

    // With its newline.
    void write(std::string_view line);
    // After log rotation: writes later lines to a new file at the same path.
    void reopen();
    // Waits until all lines are written, at most a second.
    void flush();

    std::uint64_t lines() const { return lines_.value(); }
    std::uint64_t dropped_lines() const { return dropped_.value(); }

 private:
    void run();
    std::string_view write_out(std::string_view lines);
    void open_again();

    const std::string path_;
    const std::chrono::milliseconds gather_time_;
    int file_;             // belongs to the thread, as does failed_
    bool failed_ = false;  // so that the log reports a failure once

    std::mutex mutex_;  // guards the rest
    std::condition_variable wake_;
    std::condition_variable written_;
    std::string waiting_;
    std::string writing_;  // the thread reads it without the lock
    raft::Counter lines_;  // read without the lock, like dropped_
    raft::Counter dropped_;
    bool reopen_ = false;
    std::atomic<bool> stopping_ = false;
    std::thread thread_;
};

// Opens a file for appending, creating it if missing. Returns its descriptor, or -1 and errno.
int open_log_file(const std::string& path);

}  // namespace cairn::server
