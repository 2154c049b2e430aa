// The log on stderr: one line per message, as text or as JSON.
//
// Any thread logs with spdlog's functions, such as spdlog::info(). Control characters are escaped,
// so that a name sent by a client can't forge a line. Logging never blocks: see log_writer.h.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

namespace cairn::server {

enum class LogFormat : std::uint8_t { text, json };

// Without newline: `2026-01-31T12:00:00.250Z warn  message`, or
// `{"time":"2026-01-31T12:00:00.250Z","level":"warn","message":"message"}`.
std::string format_log_line(LogFormat format, std::string_view level,
                            std::chrono::system_clock::time_point time, std::string_view message);

// Makes spdlog's default logger write to stderr. For main, before other threads start. `level` is
// one of trace, debug, info, warn and error.
void setup_logging(const std::string& level, LogFormat format);

// Lines that were lost because stderr was slow or failed.
std::uint64_t dropped_log_lines();

}  // namespace cairn::server
