// For targets that run coroutines of the server, which log an exception and go on.
#pragma once

#include <memory>
#include <string>

#include <spdlog/details/null_mutex.h>
#include <spdlog/sinks/base_sink.h>
#include <spdlog/spdlog.h>

#include "tests/fuzz/fuzz.h"

namespace cairn::fuzz {

// While one exists, a line for an error ends the program, and other lines are dropped.
class QuietLog {
 public:
    QuietLog() : before_(spdlog::default_logger()) {
        spdlog::set_default_logger(
            std::make_shared<spdlog::logger>("fuzz", std::make_shared<Sink>()));
    }
    ~QuietLog() { spdlog::set_default_logger(before_); }
    QuietLog(const QuietLog&) = delete;
    QuietLog& operator=(const QuietLog&) = delete;

 private:
    class Sink : public spdlog::sinks::base_sink<spdlog::details::null_mutex> {
        void sink_it_(const spdlog::details::log_msg& line) override {
            const std::string text(line.payload.data(), line.payload.size());
            require(line.level < spdlog::level::err, ("no error is logged: " + text).c_str());
        }
        void flush_() override {}
    };

    std::shared_ptr<spdlog::logger> before_;
};

}  // namespace cairn::fuzz
