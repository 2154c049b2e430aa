#include "server/service/audit_log.h"

#include <cerrno>
#include <cstring>
#include <iterator>
#include <utility>

#include <fcntl.h>
#include <pthread.h>
#include <spdlog/fmt/fmt.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include "fsm/attribution.h"
#include "server/base/base64.h"
#include "server/base/clock.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"

namespace cairn::server {
namespace {

int open_file(const std::string& path) {
    return ::open(path.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
}

void append_audit_member(std::string_view name, std::string_view text, std::string& out) {
    out += fmt::format(",\"{}\":", name);
    append_printable_json(text, out);
}

// Returns the longest start of the text that has at most this many bytes once it is escaped.
std::string_view escaped_start(std::string_view text, std::size_t bytes_max) {
    std::string escaped;
    std::size_t escaped_bytes = 0;
    for (std::size_t kept = 0; kept < text.size();) {
        const std::size_t size = decode_utf8(text.substr(kept)).size_bytes;
        escaped.clear();
        append_printable_json(text.substr(kept, size), escaped);
        escaped_bytes += escaped.size() - 2;  // without the quotes
        if (escaped_bytes > bytes_max) {
            return text.substr(0, kept);
        }
        kept += size;
    }
    return text;
}

// Anything can be in a name that was refused.
void append_audit_name(std::string_view name, const AuditLine& line, std::string& out) {
    const bool is_text = fsm::is_valid_utf8(name);
    const std::string_view kept = is_text && line.is_bounded
                                      ? escaped_start(name, line.name_bytes_max)
                                      : name.substr(0, line.name_bytes_max);
    std::string text;
    if (is_text) {
        text = kept;
    } else {
        append_base64(kept, text);
    }
    append_audit_member(is_text ? "name" : "name_base64",
                        text + (kept.size() < name.size() ? "…" : ""), out);
}

// Lists the operations while `out` stays within the limit, and counts the others.
void append_audit_operations(const AuditLine& line, std::size_t bytes_max, std::string& out) {
    std::size_t listed = 0;
    for (const AuditedOperation& operation : line.operations) {
        const std::size_t start = out.size();
        out += fmt::format("{}{{\"type\":\"{}\"", listed == 0 ? ",\"operations\":[" : ",",
                           operation.type);
        append_audit_name(operation.name, line, out);
        out += '}';
        if (out.size() > bytes_max) {
            out.resize(start);
            break;
        }
        ++listed;
    }
    out += listed == 0 ? "" : "]";
    if (listed < line.operations.size()) {
        out += fmt::format(",\"omitted_operations\":{}", line.operations.size() - listed);
    }
}

}  // namespace

std::string audit_text(const AuditLine& line) {
    constexpr std::size_t comment_bytes_max = 2 * fsm::comment_bytes_max;  // escaped
    constexpr std::size_t last_fields_bytes_max = 192;
    std::string text = "{\"time\":\"";
    append_rfc3339(line.utc_ns, text);
    text += '"';
    if (!line.store.empty()) {
        append_audit_member("store", line.store, text);
    }
    if (line.token != 0) {
        append_audit_member("token", hexadecimal(line.token), text);
        append_audit_member("token_name", line.token_name, text);
    }
    append_audit_member("address", line.remote, text);
    append_audit_member("method", line.method, text);
    append_audit_member("route", line.route, text);
    append_audit_name(line.name, line, text);
    append_audit_operations(
        line,
        line.is_bounded ? bounded_audit_line_bytes_max - comment_bytes_max - last_fields_bytes_max
                        : SIZE_MAX,
        text);
    if (!line.target.empty() && !line.is_bounded) {
        text += fmt::format(",\"target\":{}", line.target);
    }
    if (!line.branch.empty()) {
        append_audit_member("branch", line.branch, text);
    }
    if (!line.comment.empty()) {
        const std::string kept(line.is_bounded ? escaped_start(line.comment, comment_bytes_max)
                                               : line.comment);
        append_audit_member("comment", kept + (kept.size() < line.comment.size() ? "…" : ""), text);
    }
    if (line.index != 0) {
        text += fmt::format(",\"index\":{}", line.index);
    }
    if (line.omitted != 0) {
        text += fmt::format(",\"omitted\":{}", line.omitted);
    }
    return text + fmt::format(",\"status\":{}}}\n", line.status);
}

std::shared_ptr<AuditLog> AuditLog::open(const std::string& path, std::string& error) {
    const int file = open_file(path);
    if (file < 0) {
        error = "can't open " + path + ": " + std::strerror(errno);
        return nullptr;
    }
    return std::shared_ptr<AuditLog>(new AuditLog(file, path));
}

AuditLog::AuditLog(int file, std::string path) : path_(std::move(path)), file_(file) {
    set_error(probe());
    thread_ = std::thread([this] { run(); });
}

void AuditLog::write(std::string line, bool is_kept, std::function<void(bool)> done) {
    {
        const std::lock_guard lock(mutex_);
        // A refusal must not wait behind a write that doesn't return.
        if (!stopping_ && (is_kept || !is_stalled_)) {
            waiting_bytes_ += line.size();
            waiting_.push_back({std::move(line), is_kept, std::exchange(done, nullptr)});
        }
    }
    if (done) {
        done(false);
    } else {
        wake_.notify_one();
    }
}

std::optional<std::string> AuditLog::check() {
    constexpr std::int64_t stall_ns = 5 * ns_per_s;  // the default timeout of a request
    {
        const std::lock_guard lock(mutex_);
        is_stalled_ =
            writing_since_ns_ != 0 && system_clock().steady_ns() - writing_since_ns_ > stall_ns;
    }
    if (const int error_number = error_number_; error_number != 0) {
        return fmt::format("The audit log can't be written: {}.", std::strerror(error_number));
    }
    return is_ready() ? std::nullopt
                      : std::optional<std::string>("The audit log is stalled, or too slow.");
}

bool AuditLog::admits_stranger(std::uint64_t address) {
    const auto now = std::chrono::steady_clock::now();
    if (strangers_of_address_.admits(address, now) && all_strangers_.admits(0, now)) {
        return true;
    }
    ++omitted_;
    return false;
}

void AuditLog::reopen() {
    {
        const std::lock_guard lock(mutex_);
        reopen_ = true;
    }
    wake_.notify_one();
}

void AuditLog::stop() {
    {
        const std::lock_guard lock(mutex_);
        stopping_ = true;
    }
    wake_.notify_one();
    if (thread_.joinable()) {
        thread_.join();
        ::close(file_);
    }
}

void AuditLog::run() {
    pthread_setname_np(pthread_self(), "cairn-audit");
    std::vector<Entry> entries;
    // For the count of omitted lines, and to try kept lines again.
    auto due_at = std::chrono::steady_clock::now();
    for (bool is_last = false; !is_last;) {
        std::unique_lock lock(mutex_);
        writing_since_ns_ = 0;
        is_stalled_ = false;
        wake_.wait_until(lock, due_at,
                         [this] { return stopping_ || reopen_ || !waiting_.empty(); });
        std::ranges::move(std::exchange(waiting_, {}), std::back_inserter(entries));
        waiting_bytes_ = 0;
        writing_since_ns_ = system_clock().steady_ns();
        is_last = stopping_;
        const bool reopen = std::exchange(reopen_, false);
        lock.unlock();
        if (reopen) {
            open_again();
        }
        if (const auto now = std::chrono::steady_clock::now(); now >= due_at || is_last) {
            due_at = now + std::chrono::seconds(1);
            add_omitted(entries);
        }
        write_entries(entries);
    }
    for (const Entry& entry : entries) {
        spdlog::error("this line is missing from the audit log: {}",
                      std::string_view(entry.line).substr(0, entry.line.size() - 1));
    }
}

void AuditLog::add_omitted(std::vector<Entry>& entries) {
    const bool is_retrying = !entries.empty() && !entries.front().done;  // the count can wait
    if (const std::uint64_t count = is_retrying ? 0 : omitted_.exchange(0); count != 0) {
        const AuditLine line{.utc_ns = system_clock().utc_ns(), .omitted = count};
        entries.push_back({audit_text(line), true, nullptr});
    }
}

void AuditLog::write_entries(std::vector<Entry>& entries) {
    // Load balancers avoid a node without its audit log, so it can't wait for a request to try the
    // log again. Only a new line proves it, because the kernel reports a failed sync just once.
    if (entries.empty() && has_write_failed_) {
        entries.push_back({audit_text({.utc_ns = system_clock().utc_ns()}), false, nullptr});
    }
    if (entries.empty()) {
        if (error_number_ != 0) {
            set_error(probe());
        }
        return;
    }
    std::string text = is_torn_ ? "\n" : "";
    std::size_t end = text.size();
    for (const Entry& entry : entries) {
        text += entry.line;
    }
    const std::size_t written = write_out(text);
    const int error_number = written == text.size() ? sync() : errno;
    const bool is_good = error_number == 0;
    has_write_failed_ = !is_good;
    set_error(is_good ? reserve_space() : error_number);
    std::vector<Entry> left;
    for (Entry& entry : entries) {
        if (entry.done) {
            std::exchange(entry.done, nullptr)(is_good);
        }
        end += entry.line.size();
        if (entry.is_kept && end > written) {
            left.push_back(std::move(entry));
        }
    }
    entries = std::move(left);
}

std::size_t AuditLog::write_out(std::string_view text) {
    std::size_t written = 0;
    while (written < text.size()) {
        const ssize_t bytes = ::write(file_, text.data() + written, text.size() - written);
        if (bytes >= 0) {
            written += static_cast<std::size_t>(bytes);
        } else if (errno != EINTR) {
            break;
        }
    }
    is_torn_ = written == 0 ? is_torn_ : text[written - 1] != '\n';
    return written;
}

// Pipes and terminals can't be synced.
int AuditLog::sync() const {
    return ::fdatasync(file_) == 0 || errno == EINVAL ? 0 : errno;
}

// With space for the next lines, the node notices a full disk before it carries out a request that
// can't get its line. Files that can't reserve space show that only when they are written.
int AuditLog::reserve_space() const {
    constexpr off_t reserved_bytes = 4096;
    const off_t end = ::lseek(file_, 0, SEEK_END);
    const bool has_failed =
        end >= 0 && ::fallocate(file_, FALLOC_FL_KEEP_SIZE, end, reserved_bytes) != 0;
    return has_failed && (errno == ENOSPC || errno == EDQUOT) ? errno : 0;
}

// Some files reject even an empty write, which spares a request that can't get its line.
int AuditLog::probe() const {
    return ::write(file_, "", 0) < 0 ? errno : reserve_space();
}

void AuditLog::set_error(int error_number) {
    const bool is_failing = error_number != 0;
    if ((error_number_.exchange(error_number) != 0) == is_failing) {
        return;
    }
    if (is_failing) {
        spdlog::error(
            "can't write the audit log {}: {}; rejecting writes and administrative requests until "
            "that works",
            path_, std::strerror(error_number));
    } else {
        spdlog::info("the audit log {} can be written again", path_);
    }
}

void AuditLog::open_again() {
    const int opened = open_file(path_);
    if (opened < 0) {
        spdlog::warn("can't reopen the audit log {}: {}; still writing to the old file", path_,
                     std::strerror(errno));
        return;
    }
    ::close(file_);
    file_ = opened;
    is_torn_ = false;
}

}  // namespace cairn::server
