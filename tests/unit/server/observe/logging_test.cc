#include "server/observe/logging.h"

#include <chrono>
#include <filesystem>
#include <fstream>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>
#include <spdlog/spdlog.h>
#include <stdlib.h>

#include "server/base/printable.h"
#include "server/observe/log_writer.h"

using namespace cairn::server;

namespace {

std::chrono::system_clock::time_point at_ms(std::int64_t milliseconds) {
    return std::chrono::system_clock::time_point(std::chrono::milliseconds(milliseconds));
}

// Everything that a message from outside might hold.
std::string nasty() {
    std::string text = "a\"b\\c\n2026-01-01T00:00:00.000Z error forged\r\x1b[31m\x7f\t";
    text += std::string_view("\0", 1);
    text += "\xc2\x85 \xe2\x80\xa8 \xe2\x80\xae \xef\xbb\xbf ";      // NEL, LS, RLO, BOM
    text += "\xff \xc0\xaf \xed\xa0\x80 \xf4\x90\x80\x80 \xe2\x80";  // not UTF-8
    text += "\xc3\xbc \xf0\x9f\x98\x80";                             // cut above, good ones here
    return text;
}

}  // namespace

TEST_CASE("a line of text") {
    CHECK(format_log_line(LogFormat::text, "info", at_ms(1769860800250), "node 1 leads") ==
          "2026-01-31T12:00:00.250Z info  node 1 leads");
    CHECK(format_log_line(LogFormat::text, "error", at_ms(0), "") ==
          "1970-01-01T00:00:00.000Z error ");
    CHECK(format_log_line(LogFormat::text, "critical", at_ms(-1), "x") ==
          "1970-01-01T00:00:00.000Z critical x");
}

TEST_CASE("a line of JSON") {
    CHECK(format_log_line(LogFormat::json, "warn", at_ms(1769860800007), "say \"a\\b\"") ==
          R"({"time":"2026-01-31T12:00:00.007Z","level":"warn","message":"say \"a\\b\""})");
}

TEST_CASE("a message can't forge a line, nor speak to the terminal") {
    for (const LogFormat format : {LogFormat::text, LogFormat::json}) {
        std::string line = format_log_line(format, "info", at_ms(0), nasty());
        for (std::string_view rest = line; !rest.empty();) {
            const DecodedCharacter character = decode_utf8(rest);
            CHECK(character.valid);
            CHECK_FALSE(is_unprintable(character.code_point));
            rest.remove_prefix(character.size_bytes);
        }
    }
    CHECK(printable("a\nb\r\t\x1b[0m\x7f") == "a\\nb\\r\\t\\x1b[0m\\x7f");
    CHECK(printable(std::string_view("\0", 1)) == "\\x00");
    CHECK(printable("\xc2\x85\xe2\x80\xa8\xe2\x80\xae") == "\\u0085\\u2028\\u202e");
    CHECK(printable("\xff\xed\xa0\x80 gr\xc3\xbc\xc3\x9f \xf0\x9f\x98\x80") ==
          "\\xff\\xed\\xa0\\x80 gr\xc3\xbc\xc3\x9f \xf0\x9f\x98\x80");
    CHECK(printable("C:\\new") == "C:\\new");
}

TEST_CASE("JSON gives the message back") {
    const std::string message = "a\"b\\c\n\r\t\x1b\x7f \xc2\x85\xe2\x80\xa8 gr\xc3\xbc\xc3\x9f";
    const nlohmann::json line =
        nlohmann::json::parse(format_log_line(LogFormat::json, "info", at_ms(0), message));
    CHECK(line.at("message") == message);
    CHECK(line.size() == 3);

    const nlohmann::json bad =
        nlohmann::json::parse(format_log_line(LogFormat::json, "info", at_ms(0), "x\xff\xc3y"));
    CHECK(bad.at("message") == "x\xef\xbf\xbd\xef\xbf\xbdy");

    CHECK(nlohmann::json::accept(format_log_line(LogFormat::json, "info", at_ms(0), nasty())));
}

TEST_CASE("text in messages is cut between characters") {
    CHECK(in_quotes("abc", 3) == "\"abc\"");
    CHECK(in_quotes("abcd", 3) == "\"abc…\"");
    CHECK(in_quotes("a\xc3\xbc", 2) == "\"a…\"");
    CHECK(in_quotes("\x80\x80\x80\x80", 2) == "\"…\"");
}

TEST_CASE("threads don't mix their lines") {
    constexpr int threads_count = 4;
    constexpr int lines_each = 200;
    char path[] = "/tmp/cairn-log-XXXXXX";
    const int file = ::mkstemp(path);
    LogWriter writer(file, path);
    std::vector<std::thread> threads;
    for (int t = 0; t < threads_count; ++t) {
        threads.emplace_back([&writer, t] {
            for (int i = 0; i < lines_each; ++i) {
                writer.write("thread " + std::to_string(t) + " line " + std::to_string(i) + "\n");
            }
        });
    }
    for (std::thread& thread : threads) {
        thread.join();
    }
    writer.flush();
    CHECK(writer.lines() == threads_count * lines_each);
    std::ifstream written(path);
    std::set<std::string> lines;
    for (std::string line; std::getline(written, line);) {
        lines.insert(line);
    }
    CHECK(lines.size() == threads_count * lines_each);
    CHECK(lines.contains("thread 3 line 199"));
    std::filesystem::remove(path);
}

TEST_CASE("the default logger is ours") {
    const auto before = spdlog::default_logger();
    setup_logging("error", LogFormat::text);
    CHECK_FALSE(spdlog::should_log(spdlog::level::warn));
    CHECK(spdlog::should_log(spdlog::level::err));
    setup_logging("debug", LogFormat::json);  // a second time is no harm
    CHECK(spdlog::should_log(spdlog::level::debug));
    CHECK_FALSE(spdlog::should_log(spdlog::level::trace));
    spdlog::set_default_logger(before);
}
