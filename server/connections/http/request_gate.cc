#include "server/connections/http/request_gate.h"

#include <algorithm>
#include <bitset>
#include <cstring>
#include <string>
#include <utility>

#include <boost/beast/http/basic_parser.hpp>
#include <boost/beast/http/rfc7230.hpp>

#include "server/base/base64.h"
#include "server/base/find_byte.h"
#include "server/base/optional_whitespace.h"

namespace cairn::server {
namespace {

namespace http = boost::beast::http;

constexpr std::size_t method_bytes_max = 32;
// The request line without its target: method, two spaces, version, CRLF.
constexpr std::size_t line_overhead_bytes = method_bytes_max + 2 + 8 + 2;
constexpr std::size_t content_length_digits_max = 18;

constexpr std::string_view request_line_rule =
    "The request line must end with HTTP/1.1 or HTTP/1.0, and CR LF.";
constexpr std::string_view header_rule =
    "A header must be NAME: VALUE and end with CR LF, without control characters or a space before "
    "the colon.";

using MaybeRefusal = std::optional<HttpProblem>;

HttpProblem refuse(std::string_view detail, int status = 400) {
    return refusal(status, detail);
}

HttpProblem refuse_target_size(const GateLimits& limits) {
    return refuse(
        "The URL is too long; the limit is " + std::to_string(limits.target_bytes_max) + " bytes.",
        414);
}

HttpProblem refuse_headers_size(const GateLimits& limits) {
    return refuse("The headers are too long; the limit is " +
                      std::to_string(limits.fields_bytes_max) + " bytes.",
                  431);
}

bool is_digit(char c) {
    return c >= '0' && c <= '9';
}

bool is_token(std::string_view text) {
    const http::token_list list(text);
    return list.begin() != list.end() && list.begin()->size() == text.size();
}

// Whether a header `name`, which is a list and may be repeated, has the token.
bool has_token(const HttpRequest& request, std::string_view name, std::string_view token) {
    return std::ranges::any_of(request.headers, [&](const auto& header) {
        return equal_ignoring_case(header.first, name) &&
               http::token_list(header.second).exists(token);
    });
}

// For find_byte().
constexpr auto ends_host_name = [](auto c) {
    return (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && c != '-' &&
           c != '.' && c != '_';
};

bool is_valid_port(std::string_view port) {
    return !port.empty() && port.size() <= 5 && std::ranges::all_of(port, is_digit);
}

// RFC 9110 §7.2, but only names, IPv4 and bracketed IPv6 addresses, with or without a port.
bool is_valid_host(std::string_view host) {
    std::size_t end = find_byte(host, ends_host_name);
    if (host.starts_with('[')) {
        end = host.find_first_not_of("0123456789abcdefABCDEF:.", 1);
        if (end == std::string_view::npos || end < 3 || host[end] != ']') {
            return false;
        }
        ++end;
    }
    return end > 0 &&
           (end == host.size() || (host[end] == ':' && is_valid_port(host.substr(end + 1))));
}

// Headers that are ambiguous if they are repeated.
constexpr std::string_view single_headers[] = {
    "Host",         "Content-Length",   "Transfer-Encoding", "Expect",
    "Content-Type", "Content-Encoding", "Idempotency-Key",   "Authorization",
    "Origin",       "Last-Event-ID",    "Sec-WebSocket-Key", "Sec-WebSocket-Version",
    "Cairn-Store",
};

// Moves the host of a URL to request.authority; false if the target isn't a valid URL.
bool take_authority(HttpRequest& request) {
    std::string_view& target = request.target;
    const std::size_t scheme_bytes = target.find("://") + 3;
    if (!equal_ignoring_case(target.substr(0, scheme_bytes), "http://") &&
        !equal_ignoring_case(target.substr(0, scheme_bytes), "https://")) {
        return false;
    }
    target.remove_prefix(scheme_bytes);
    const auto end = std::min(target.find('/'), target.size());
    request.authority = target.substr(0, end);
    target.remove_prefix(end);
    if (target.empty()) {
        target = request.method == "OPTIONS" ? "*" : "/";
    }
    return is_valid_host(request.authority);
}

MaybeRefusal check_target(HttpRequest& request) {
    const std::string_view target = request.target;
    if (request.method == "CONNECT") {
        return refuse("CONNECT is not supported: this node is not a proxy.", 501);
    }
    if (find_byte(target, [](auto c) { return c >= 0x7f || c == '#'; }) < target.size()) {
        return refuse("The URL contains a character that must be percent-encoded.");
    }
    if (target.front() != '/' && !(target == "*" && request.method == "OPTIONS") &&
        !take_authority(request)) {
        return refuse("The URL must be a path that starts with '/', or http://HOST/PATH.");
    }
    return std::nullopt;
}

MaybeRefusal check_transfer_encoding(std::string_view value, RequestHead& head) {
    if (head.minor_version == 0) {
        return refuse("HTTP/1.0 does not support Transfer-Encoding; send Content-Length.");
    }
    head.chunked = equal_ignoring_case(value, "chunked");
    if (head.chunked) {
        return std::nullopt;
    }
    return is_token(value) ? refuse("The only supported Transfer-Encoding is chunked.", 501)
                           : refuse("Transfer-Encoding must be chunked and nothing else.");
}

MaybeRefusal check_content_length(std::string_view value) {
    if (value.empty() || !std::ranges::all_of(value, is_digit)) {
        return refuse("Content-Length must be a single decimal number.");
    }
    if (value.size() > content_length_digits_max) {
        return refuse("Content-Length is too large.");
    }
    return std::nullopt;
}

// How long the body is.
MaybeRefusal check_framing(RequestHead& head) {
    const auto length = head.request.header("Content-Length");
    const auto encoding = head.request.header("Transfer-Encoding");
    if (encoding.data() == nullptr) {
        return length.data() == nullptr ? std::nullopt : check_content_length(length);
    }
    if (auto refused = check_transfer_encoding(encoding, head)) {
        return refused;
    }
    if (length.data() != nullptr) {
        return refuse("A request can't have both Content-Length and Transfer-Encoding.");
    }
    return std::nullopt;
}

// RFC 6455 §4.2.1: a nonce of 16 bytes. Beast accepts anything.
bool is_websocket_key(std::string_view text) {
    constexpr std::size_t key_bytes = 16;
    std::string bytes;
    return decode_base64(text, bytes) && bytes.size() == key_bytes;
}

MaybeRefusal check_websocket(RequestHead& head) {
    HttpRequest& request = head.request;
    request.upgrade_websocket = head.minor_version == 1 && request.method == "GET" &&
                                has_token(request, "Connection", "upgrade") &&
                                has_token(request, "Upgrade", "websocket");
    if (!request.upgrade_websocket) {
        return std::nullopt;
    }
    if (head.has_body()) {
        return refuse("A request that opens a WebSocket must not have a body.");
    }
    if (!is_websocket_key(request.header("Sec-WebSocket-Key"))) {
        return refuse("Sec-WebSocket-Key must be 16 bytes in base64.");
    }
    return std::nullopt;
}

MaybeRefusal check_repetitions(const HttpRequest& request) {
    // Only names of the same size can be equal, which rules out most comparisons.
    std::bitset<64> sizes;
    for (const auto& [field, value] : request.headers) {
        const std::size_t size = field.size() % sizes.size();
        if (!sizes[size]) {
            sizes[size] = true;
            continue;
        }
        for (const std::string_view name : single_headers) {
            if (equal_ignoring_case(field, name) && request.count(name) > 1) {
                return refuse("The request has more than one " + std::string(name) + " header.");
            }
        }
    }
    return std::nullopt;
}

MaybeRefusal check_headers(RequestHead& head) {
    const HttpRequest& request = head.request;
    const auto host = request.header("Host");
    if (host.data() == nullptr && head.minor_version == 1) {
        return refuse("The Host header is missing.");
    }
    if (host.data() != nullptr && !is_valid_host(host)) {
        return refuse("The Host header must be HOST or HOST:PORT.");
    }
    if (auto refused = check_framing(head)) {
        return refused;
    }
    const auto expect = request.header("Expect");
    if (expect.data() != nullptr && !equal_ignoring_case(expect, "100-continue")) {
        return refuse("The only supported value of Expect is 100-continue.", 417);
    }
    // RFC 9110 §10.1.1: ignored from HTTP/1.0 clients.
    head.expect_continue = expect.data() != nullptr && head.minor_version == 1 && head.has_body();
    head.keep_alive = !has_token(request, "Connection", "close") &&
                      (head.minor_version == 1 || has_token(request, "Connection", "keep-alive"));
    if (auto refused = check_repetitions(request)) {
        return refused;
    }
    return check_websocket(head);
}

// Puts views of what Beast parses into a RequestHead.
class HeadParser final : public http::basic_parser<true> {
 public:
    HeadParser(std::string_view bytes, const GateLimits& limits, RequestHead& head)
        : bytes_(bytes), limits_(limits), head_(head) {
        header_limit(UINT32_MAX);  // the request line and the headers have limits of their own
        body_limit(boost::none);
        head.request.method = {};
        head.request.headers.clear();
    }

    MaybeRefusal refused;  // of what Beast would accept

 private:
    using error_code = boost::system::error_code;
    using Text = boost::beast::string_view;

    void on_request_impl(http::verb /*verb*/, Text method, Text target, int version,
                         error_code& /*error*/) override {
        head_.request.method = method;
        head_.request.target = target;
        head_.minor_version = version % 10;
    }

    void on_field_impl(http::field /*field*/, Text name, Text value, error_code& error) override {
        // Beast has seen the end of this line, and the first byte after it.
        const char* const line_end = static_cast<const char*>(
            std::memchr(name.end(), '\r',
                        static_cast<std::size_t>(bytes_.data() + bytes_.size() - name.end())));
        if (line_end[2] == ' ' || line_end[2] == '\t') {
            refused = refuse("A header must not continue on a second line.");
        } else if (head_.request.headers.size() == limits_.fields_max) {
            refused = refuse(
                "The request has more than " + std::to_string(limits_.fields_max) + " headers.",
                431);
        } else {
            head_.request.headers.emplace_back(name, value);
            return;
        }
        error = http::error::bad_field;
    }

    // It stops after the head.
    void on_header_impl(error_code& /*error*/) override {}
#if BOOST_VERSION >= 109000
    void on_trailer_field_impl(http::field /*field*/, Text /*name*/, Text /*value*/,
                               error_code& /*error*/) override {}
#endif
    void on_finish_impl(error_code& /*error*/) override {}
    void on_response_impl(int /*status*/, Text /*reason*/, int /*version*/,
                          error_code& /*error*/) override {}
    void on_body_init_impl(const boost::optional<std::uint64_t>& /*length*/,
                           error_code& /*error*/) override {}
    std::size_t on_body_impl(Text /*body*/, error_code& /*error*/) override { return 0; }
    void on_chunk_header_impl(std::uint64_t /*size*/, Text /*extensions*/,
                              error_code& /*error*/) override {}
    std::size_t on_chunk_body_impl(std::uint64_t /*left*/, Text /*body*/,
                                   error_code& /*error*/) override {
        return 0;
    }

    const std::string_view bytes_;
    const GateLimits& limits_;
    RequestHead& head_;
};

// Of a request line that Beast refused only for its version: "HTTP/2.0"; empty if it is none.
std::string_view version_of(std::string_view bytes) {
    const std::string_view version = bytes.substr(bytes.find(' ', bytes.find(' ') + 1) + 1, 8);
    const bool is_version = version.size() == 8 && version.starts_with("HTTP/") &&
                            is_digit(version[5]) && version[6] == '.' && is_digit(version[7]);
    return is_version ? version : std::string_view();
}

// Says what Beast didn't accept. `rest` begins with that line.
HttpProblem refuse_syntax(const boost::system::error_code& error, std::string_view rest,
                          RequestHead& head) {
    if (error == http::error::bad_method) {
        return refuse("The request must start with a valid method.");
    }
    if (error == http::error::bad_target) {
        return refuse(
            "The request line must have a method, a URL and a version; control characters in the "
            "URL must be percent-encoded.");
    }
    if (error == http::error::bad_version) {
        const std::string_view version = version_of(rest);
        return version.empty() || version[5] == '1'
                   ? refuse(request_line_rule)
                   : refuse("Only HTTP/1.1 and HTTP/1.0 are supported.", 505);
    }
    if (error == http::error::bad_transfer_encoding) {
        const std::size_t colon = rest.find(':');
        const std::string_view last = trim(rest.substr(colon + 1, rest.find('\r') - colon - 1));
        const std::string_view earlier = head.request.header("Transfer-Encoding");
        return check_transfer_encoding(earlier.data() != nullptr ? earlier : last, head)
            .value_or(refuse("A request can have only one Content-Length or Transfer-Encoding."));
    }
    if (error == http::error::bad_content_length || error == http::error::multiple_content_length) {
        return refuse("Content-Length must be a single decimal number, without Transfer-Encoding.");
    }
    return refuse(header_rule);
}

// `bytes` are the head, or all of it that has come.
MaybeRefusal check_sizes(std::string_view bytes, const GateLimits& limits,
                         const RequestHead& head) {
    if (head.request.method.empty()) {  // the request line isn't complete
        return bytes.size() < limits.target_bytes_max + line_overhead_bytes
                   ? MaybeRefusal()
                   : refuse_target_size(limits);
    }
    const std::size_t line_bytes = head.request.method.size() + head.request.target.size() +
                                   line_overhead_bytes - method_bytes_max;
    if (head.request.target.size() > limits.target_bytes_max ||
        line_bytes > limits.target_bytes_max + line_overhead_bytes) {
        return refuse_target_size(limits);
    }
    // The empty line doesn't count.
    return bytes.size() - line_bytes <= limits.fields_bytes_max + 2 ? MaybeRefusal()
                                                                    : refuse_headers_size(limits);
}

}  // namespace

bool is_header(std::string_view line) {
    const std::size_t colon = line.find(':');
    return colon != std::string_view::npos && is_token(line.substr(0, colon));
}

HeadParse parse_head(std::span<char> buffered, const GateLimits& limits, RequestHead& head) {
    const std::string_view bytes(buffered.data(), buffered.size());
    HeadParser parser(bytes, limits, head);
    boost::system::error_code error;
    const std::size_t used = parser.put(boost::asio::buffer(bytes), error);
    if (error == http::error::need_more) {
        // Beast waits for a number of bytes even after the end of a line that is too short.
        if (head.request.method.empty() && bytes.contains('\n')) {
            return {0, refuse(request_line_rule)};
        }
        return {
            0, bytes.substr(used) == "\n" ? refuse(header_rule) : check_sizes(bytes, limits, head)};
    }
    if (const std::string_view version = error == http::error::bad_version ? version_of(bytes) : "";
        version > "HTTP/1.1" && version[5] == '1') {
        // RFC 9110 §2.5: a later minor version is compatible.
        buffered[static_cast<std::size_t>(&version.back() - bytes.data())] = '1';
        return parse_head(buffered, limits, head);
    }
    if (error) {
        return {0,
                parser.refused ? parser.refused : refuse_syntax(error, bytes.substr(used), head)};
    }
    head.request.body = head.request.authority = {};
    head.chunked = false;
    head.content_length =
        parser.content_length() ? std::optional(*parser.content_length()) : std::nullopt;
    MaybeRefusal refused = check_sizes(bytes.substr(0, used), limits, head);
    if (!refused) {
        refused = check_target(head.request);
    }
    if (!refused) {
        refused = check_headers(head);
    }
    return {refused ? 0 : used, std::move(refused)};
}

}  // namespace cairn::server
