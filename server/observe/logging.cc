#include "server/observe/logging.h"

#include <memory>
#include <utility>

#include <google/protobuf/stubs/common.h>
#if GOOGLE_PROTOBUF_VERSION < 4022000
#include <google/protobuf/stubs/logging.h>
#endif
#include <spdlog/details/null_mutex.h>
#include <spdlog/sinks/base_sink.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include "server/base/printable.h"
#include "server/base/rfc3339.h"
#include "server/observe/log_writer.h"

namespace cairn::server {
namespace {

LogWriter& stderr_writer() {
    static LogWriter writer(STDERR_FILENO);
    return writer;
}

// As in --log-level, where spdlog says "warning".
std::string_view level_name(spdlog::level::level_enum level) {
    const spdlog::string_view_t name = spdlog::level::to_string_view(level);
    return level == spdlog::level::warn ? "warn" : std::string_view(name.data(), name.size());
}

class StderrSink final : public spdlog::sinks::base_sink<spdlog::details::null_mutex> {
 public:
    explicit StderrSink(LogFormat format) : format_(format) {}

 private:
    void sink_it_(const spdlog::details::log_msg& message) override {
        const std::string_view text(message.payload.data(), message.payload.size());
        stderr_writer().write(
            format_log_line(format_, level_name(message.level), message.time, text) + "\n");
    }
    void flush_() override { stderr_writer().flush(); }

    const LogFormat format_;
};

}  // namespace

std::string format_log_line(LogFormat format, std::string_view level,
                            std::chrono::system_clock::time_point time, std::string_view message) {
    const std::string utc = rfc3339_text(std::chrono::nanoseconds(time.time_since_epoch()).count());
    if (format == LogFormat::text) {
        return fmt::format("{} {:5} {}", utc, level, printable(message));
    }
    std::string line = fmt::format(R"({{"time":"{}","level":"{}","message":)", utc, level);
    append_printable_json(message, line);
    return line + '}';
}

void setup_logging(const std::string& level, LogFormat format) {
    auto logger = std::make_shared<spdlog::logger>("cairn", std::make_shared<StderrSink>(format));
    logger->set_level(spdlog::level::from_str(level));
    spdlog::set_default_logger(std::move(logger));
#if GOOGLE_PROTOBUF_VERSION < 4022000  // later versions log through Abseil
    // Otherwise any client could write lines to stderr, with a string that isn't UTF-8.
    google::protobuf::SetLogHandler([](google::protobuf::LogLevel severity, const char* /*file*/,
                                       int /*line*/, const std::string& message) {
        const bool is_fatal = severity == google::protobuf::LOGLEVEL_FATAL;
        spdlog::log(is_fatal ? spdlog::level::critical : spdlog::level::debug, "protobuf: {}",
                    message);
    });
#endif
}

std::uint64_t dropped_log_lines() {
    return stderr_writer().dropped_lines();
}

}  // namespace cairn::server
