// The access log: one line per request, as text or as JSON.
//
// It contains names of values and addresses of clients.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "server/observe/log_writer.h"
#include "server/observe/logging.h"

namespace cairn::server {

struct AccessLine {
    std::chrono::system_clock::time_point time;
    std::string_view remote;  // address and port
    std::string_view method;
    std::string_view target;  // as sent
    std::string_view route;
    int status = 0;
    std::uint64_t bytes = 0;  // of the response body
    std::int64_t duration_ns = 0;
    std::uint64_t node = 0;
    std::uint64_t index = 0;
    std::string_view request_id;
    std::string_view trace_id;  // empty: none
    std::uint64_t token = 0;    // its id; 0: none
    std::string_view token_name = {};
    std::string_view store = {};  // empty: the default one
};

// With its newline. What the client sent is escaped as in the log (printable.h).
void append_access_line(LogFormat format, const AccessLine& line, std::string& out);

class AccessLog final : public LogWriter {
 public:
    // `path` can be "-" for standard output. Returns null and sets errno if it can't be opened.
    static std::shared_ptr<AccessLog> open(const std::string& path, LogFormat format);

    AccessLog(int file, std::string path, LogFormat format)
        : LogWriter(file, std::move(path), std::chrono::milliseconds(20)), format_(format) {}

    void write(const AccessLine& line);

 private:
    const LogFormat format_;
};

}  // namespace cairn::server
