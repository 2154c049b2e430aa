// Parses the head of a request with Beast, and checks strictly what it parsed. The checks prevent
// request smuggling: programs that disagree about where a request ends.
//
// Plain functions for any thread; any bytes may come in. After a refusal the connection must be
// closed. A head that passes has one request line, one Host and one framing of the body. Beast 1.81
// alone isn't strict enough: it accepts two Hosts, folded lines and `Transfer-Encoding: gzip`.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

#include "server/connections/http/http_problem.h"
#include "server/connections/http/http_types.h"

namespace cairn::server {

struct GateLimits {
    std::size_t target_bytes_max = 32768;  // fits two of the longest names, percent-encoded
    std::size_t fields_bytes_max = 8192;   // all header lines together
    std::size_t fields_max = 64;
};

// A head that passed. Its views point into the bytes given to parse_head().
struct RequestHead {
    HttpRequest request;    // without its body
    int minor_version = 1;  // 1 also for later ones
    bool keep_alive = true;
    bool chunked = false;
    bool expect_continue = false;  // send 100 Continue before reading the body
    std::optional<std::uint64_t> content_length;

    bool has_body() const { return chunked || content_length.value_or(0) > 0; }
};

// With neither of the two, the head needs more bytes.
struct HeadParse {
    std::size_t head_bytes = 0;  // up to and including the empty line
    std::optional<HttpProblem> refusal;
};

// Whether a line without its CRLF is NAME: VALUE.
bool is_header(std::string_view line);

// Parses the bytes read so far from their beginning. Refuses bytes that can't become a head, such
// as a TLS handshake, as soon as possible. Turns a later version than HTTP/1.1 into that, in
// `buffered`.
HeadParse parse_head(std::span<char> buffered, const GateLimits& limits, RequestHead& head);

}  // namespace cairn::server
