// The audit log: one JSON line for every write, administrative request and refusal.
//
// Unlike other logs it loses nothing: a response is sent only after its line is on disk. While the
// log can't be written, the service rejects what would need a line.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "fsm/access/tokens.h"
#include "fsm/text.h"
#include "server/service/rate_limit.h"

namespace cairn::server {

struct AuditedOperation {
    std::string_view type;  // such as "put"
    std::string_view name;
};

// The limit for the line of a request that has changed nothing. Such a request needs no rights.
inline constexpr std::size_t bounded_audit_line_bytes_max = 8192;

struct AuditLine {
    std::int64_t utc_ns = 0;
    fsm::TokenId token = 0;  // 0: none
    std::string_view token_name;
    std::string_view remote;
    std::string_view method;
    std::string_view route;
    std::string_view name;  // of the value, member or token
    std::span<const AuditedOperation> operations;
    std::string_view branch;  // "success" or "failure"; empty: the request has none
    std::string_view comment = {};
    std::uint64_t index = 0;  // of the write; 0: nothing was changed, or it isn't known
    int status = 0;
    std::uint64_t omitted = 0;  // the line only counts this many lines of strangers
    std::size_t name_bytes_max = fsm::any_name_bytes_max;  // longer names are cut
    std::string_view store = {};                           // empty: the default one
    std::string_view target = {};                          // JSON; a bounded line leaves it out
    bool is_bounded = false;  // the line is cut to bounded_audit_line_bytes_max
};

// With its newline.
std::string audit_text(const AuditLine& line);

// All functions are for any thread, and only stop() waits.
class AuditLog {
 public:
    // Null, and why, if the file can't be opened.
    static std::shared_ptr<AuditLog> open(const std::string& path, std::string& error);
    ~AuditLog() { stop(); }

    // `done` is called on the log's thread when the line is on disk or, with false, can't be
    // written now. A line that `is_kept` is then tried again until it is written. Callers wait for
    // `done`, which limits the queue.
    void write(std::string line, bool is_kept, std::function<void(bool)> done);
    // False while lines can't be written, or too many wait. Nothing that needs a kept line may
    // begin then, which limits those.
    bool is_ready() const {
        return error_number_ == 0 && !is_stalled_ && waiting_bytes_ < waiting_bytes_max;
    }
    // Returns why it isn't ready, as a sentence. Call this regularly, because it also notices a
    // write that doesn't return.
    std::optional<std::string> check();
    // Whether a client without a valid token gets a line. The others are counted in one line per
    // second.
    bool admits_stranger(std::uint64_t address);
    // After log rotation: writes later lines to a new file at the same path.
    void reopen();
    // Writes what waits and ends the thread.
    void stop();

 private:
    static constexpr std::size_t waiting_bytes_max = std::size_t{16} << 20;

    struct Entry {
        std::string line;
        bool is_kept = false;
        std::function<void(bool)> done;  // null once it was called
    };

    AuditLog(int file, std::string path);
    void run();
    void add_omitted(std::vector<Entry>& entries);
    // Leaves the entries that have to be tried again.
    void write_entries(std::vector<Entry>& entries);
    // Returns how many of the bytes are in the file.
    std::size_t write_out(std::string_view text);
    // These three return an errno, or 0.
    int sync() const;
    int reserve_space() const;
    int probe() const;
    void set_error(int error_number);
    void open_again();

    const std::string path_;
    int file_;                           // belongs to the thread, as do the next two
    bool is_torn_ = false;               // the file ends in the middle of a line
    bool has_write_failed_ = false;      // the last lines weren't written, or weren't synced
    std::atomic<int> error_number_ = 0;  // of the last attempt; 0: it succeeded
    RateLimit strangers_of_address_{100, 1};
    RateLimit all_strangers_{1000, 10};
    std::atomic<std::uint64_t> omitted_ = 0;

    std::mutex mutex_;  // guards the rest
    std::condition_variable wake_;
    std::vector<Entry> waiting_;
    std::atomic<std::size_t> waiting_bytes_ = 0;
    std::int64_t writing_since_ns_ = 0;  // steady; 0: the thread is idle
    std::atomic<bool> is_stalled_ = false;
    bool reopen_ = false;
    bool stopping_ = false;
    std::thread thread_;
};

}  // namespace cairn::server
