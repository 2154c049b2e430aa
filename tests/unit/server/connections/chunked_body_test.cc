// Chunked bodies, cut anywhere. What is refused is tested with the session (http_session_test.cc).
#include "server/connections/http/chunked_body.h"

#include <string>
#include <string_view>

#include <doctest/doctest.h>

using namespace cairn::server;

TEST_CASE("chunked body: an empty one is complete, whatever its pieces") {
    for (const std::string_view body : {"0\r\n\r\n", "00\r\n\r\n", "0\r\nTrailer: t\r\n\r\n"}) {
        for (std::size_t first = 1; first < body.size(); ++first) {
            CAPTURE(body);
            CAPTURE(first);
            ChunkedBody chunked(1000);
            std::size_t begin = 0;
            ChunkedBody::Status status = ChunkedBody::Status::need_more;
            for (std::size_t end = first; end <= body.size(); ++end) {
                REQUIRE(status == ChunkedBody::Status::need_more);
                std::size_t used = 0;
                status = chunked.put(body.substr(begin, end - begin), used);
                begin += used;
            }
            CHECK(status == ChunkedBody::Status::complete);
            CHECK(begin == body.size());
            CHECK(chunked.body().empty());
        }
    }
}

TEST_CASE("chunked body: a wrong end of a line is refused without waiting for more") {
    for (const std::string_view body :
         {"0\r\n\n", "0\n", "0\rx", "5\n", "1\r\nxy", "1\r\nx\n", "0\r\nTrailer: t\n"}) {
        CAPTURE(body);
        ChunkedBody chunked(1000);
        std::size_t used = 0;
        CHECK(chunked.put(body, used) == ChunkedBody::Status::malformed);
    }
}

TEST_CASE("chunked body: sizes and extensions") {
    const auto status_of = [](const std::string& line) {
        ChunkedBody chunked(1000);
        std::size_t used = 0;
        return chunked.put(line + "\r\n", used);
    };
    for (const char* line : {"3e8", "3E8", "0003e8", "1;a", "1;a=b", "1 ; a = \"b;\";c", "0;a"}) {
        CAPTURE(line);
        CHECK(status_of(line) == ChunkedBody::Status::need_more);
    }
    for (const char* line : {"", "x", "-1", "+1", "0x1", " 1", "1 ", "1;", "1;=b", "1 a", "1,a",
                             "10000000000000000", "1;a=\"b"}) {
        CAPTURE(line);
        CHECK(status_of(line) == ChunkedBody::Status::malformed);
    }
    CHECK(status_of("3e9") == ChunkedBody::Status::too_large);
    CHECK(status_of("ffffffffffffffff") == ChunkedBody::Status::too_large);
}
