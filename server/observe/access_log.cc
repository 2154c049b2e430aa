#include "server/observe/access_log.h"

#include <algorithm>
#include <iterator>

#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include "server/base/printable.h"
#include "server/base/rfc3339.h"

namespace cairn::server {
namespace {

std::string printable_json(std::string_view text) {
    std::string json;
    append_printable_json(text, json);
    return json;
}

}  // namespace

void append_access_line(LogFormat format, const AccessLine& line, std::string& out) {
    const bool json = format == LogFormat::json;
    const auto end = std::back_inserter(out);
    const std::int64_t us = std::max<std::int64_t>(line.duration_ns, 0) / 1000;
    const std::string ms = fmt::format("{}.{:03}", us / 1000, us % 1000);
    const std::string time =
        rfc3339_text(std::chrono::nanoseconds(line.time.time_since_epoch()).count());
    if (json) {
        fmt::format_to(end, R"({{"time":"{}","request_id":{})", time,
                       printable_json(line.request_id));
        if (!line.trace_id.empty()) {
            fmt::format_to(end, R"(,"trace_id":{})", printable_json(line.trace_id));
        }
        if (line.token != 0) {
            fmt::format_to(end, R"(,"token":"{:016x}","token_name":{})", line.token,
                           printable_json(line.token_name));
        }
        if (!line.store.empty()) {
            fmt::format_to(end, R"(,"store":"{}")", line.store);
        }
        fmt::format_to(end,
                       R"(,"remote":{},"method":{},"route":{},"target":{},"status":{},"bytes":{},)"
                       R"("duration_ms":{},"node":{},"index":{}}})",
                       printable_json(line.remote), printable_json(line.method),
                       printable_json(line.route), printable_json(line.target), line.status,
                       line.bytes, ms, line.node, line.index);
    } else {
        fmt::format_to(
            end, "{} {} {} {} {} bytes={} ms={} route={} node={} index={} request_id={}{}{}", time,
            line.remote, in_quotes(line.method, 32), in_quotes(line.target, line.target.size()),
            line.status, line.bytes, ms, line.route, line.node, line.index, line.request_id,
            line.trace_id.empty() ? "" : " trace_id=", line.trace_id);
        if (line.token != 0) {
            fmt::format_to(end, " token={:016x} token_name={}", line.token,
                           in_quotes(line.token_name));
        }
        if (!line.store.empty()) {
            fmt::format_to(end, " store={}", line.store);
        }
    }
    out += '\n';
}

std::shared_ptr<AccessLog> AccessLog::open(const std::string& path, LogFormat format) {
    const bool is_stdout = path == "-";
    const int file = is_stdout ? STDOUT_FILENO : open_log_file(path);
    return file < 0 ? nullptr : std::make_shared<AccessLog>(file, is_stdout ? "" : path, format);
}

void AccessLog::write(const AccessLine& line) {
    thread_local std::string text;
    text.clear();
    append_access_line(format_, line, text);
    LogWriter::write(text);
}

}  // namespace cairn::server
