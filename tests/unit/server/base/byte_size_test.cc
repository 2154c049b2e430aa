#include "server/base/byte_size.h"

#include <string>

#include <doctest/doctest.h>

namespace cairn::server {

TEST_CASE("byte size: numbers with and without a unit") {
    const auto bytes = [](const char* text) {
        const Expected<std::uint64_t> parsed = parse_byte_size(text);
        return parsed ? *parsed : 0;
    };
    CHECK(bytes("1") == 1);
    CHECK(bytes("010") == 10);
    CHECK(bytes("4096B") == 4096);
    CHECK(bytes("2k") == 2000);
    CHECK(bytes("50MB") == 50'000'000);
    CHECK(bytes("50mb") == 50'000'000);
    CHECK(bytes("512Mi") == 512U << 20U);
    CHECK(bytes("1.5 GiB") == 3U << 29U);
    CHECK(bytes("1.1GB") == 1'100'000'000);
    CHECK(bytes("1TiB") == std::uint64_t{1} << 40U);
    CHECK(bytes("8192TiB") == byte_size_max);
}

TEST_CASE("byte size: what is none is refused with its text") {
    for (const std::string text :
         {"",     "0",        "0MB",   "-1",  "-1x",  "+1",      " 1",
          "1.5",  "0.0001KB", "MB",    "1e3", "0x10", "1PB",     "1iB",
          "1MBB", "1 M B",    "1,000", "inf", "nan",  "8193TiB", "99999999999999999999999"}) {
        CAPTURE(text);
        const Expected<std::uint64_t> parsed = parse_byte_size(text);
        REQUIRE(parsed.has_error());
        CHECK(parsed.error().text.starts_with("\"" + text + "\" is not a positive size"));
    }
}

TEST_CASE("byte size: texts are rounded to one decimal") {
    CHECK(byte_size_text(0) == "0 B");
    CHECK(byte_size_text(1023) == "1023 B");
    CHECK(byte_size_text(1024) == "1.0 KiB");
    CHECK(byte_size_text((1U << 20U) - 1) == "1.0 MiB");
    CHECK(byte_size_text(50'000'000) == "47.7 MiB");
    CHECK(byte_size_text(UINT64_MAX) == "16384.0 PiB");
}

}  // namespace cairn::server
