#include "server/http/request_gate.h"

#include <algorithm>
#include <array>
#include <bitset>
#include <charconv>
#include <string>
#include <utility>

#include "server/base/base64.h"
#include "server/base/find_byte.h"
#include "server/base/optional_whitespace.h"

namespace cairn::server {
namespace {

constexpr std::size_t method_bytes_max = 32;
// The request line without its target: method, two spaces, version, CRLF.
constexpr std::size_t line_overhead_bytes = method_bytes_max + 2 + 8 + 2;
constexpr std::size_t content_length_digits_max = 18;  // can't overflow

using MaybeRefusal = std::optional<Refusal>;

[[gnu::cold, gnu::noinline]] Refusal refuse(std::string_view detail, int status = 400) {
    return {status, std::string(detail)};
}

[[gnu::cold, gnu::noinline]] Refusal refuse_target_size(const GateLimits& limits) {
    return refuse(
        "The URL is too long; the limit is " + std::to_string(limits.target_bytes_max) + " bytes.",
        414);
}

[[gnu::cold, gnu::noinline]] Refusal refuse_headers_size(const GateLimits& limits) {
    return refuse("The headers are too long; the limit is " +
                      std::to_string(limits.fields_bytes_max) + " bytes.",
                  431);
}

constexpr std::string_view control_character =
    "The request line and the headers must not contain control characters.";
constexpr std::string_view wrong_line_end =
    "The request line and every header must end with CR LF.";

bool is_digit(char c) {
    return c >= '0' && c <= '9';
}

// Letters, digits and some symbols.
class CharacterSet {
 public:
    explicit constexpr CharacterSet(std::string_view symbols) {
        for (unsigned c = 0; c < has_.size(); ++c) {
            has_[c] = (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
                      symbols.find(static_cast<char>(c)) != std::string_view::npos;
        }
    }
    // The number of bytes at the front of `text` that are in the set.
    std::size_t count_leading(std::string_view text) const {
        const auto has = [this](char c) { return has_[static_cast<unsigned char>(c)]; };
        return static_cast<std::size_t>(std::ranges::find_if_not(text, has) - text.begin());
    }

 private:
    std::array<bool, 256> has_{};
};

constexpr CharacterSet token_characters("!#$%&'*+-.^_`|~");  // RFC 9110 §5.6.2
constexpr CharacterSet host_characters("-._");

bool is_token(std::string_view text) {
    return !text.empty() && token_characters.count_leading(text) == text.size();
}

// The name of a header; empty if the line is none.
std::string_view header_name(std::string_view line) {
    const std::size_t colon = token_characters.count_leading(line);
    return line.substr(0, line.substr(colon).starts_with(':') ? colon : 0);
}

// Whether a header `name`, which is a list and may be repeated, has the token.
bool has_token(const HttpRequest& request, std::string_view name, std::string_view token) {
    for (const auto& [field, value] : request.headers) {
        std::string_view list = equal_ignoring_case(field, name) ? value : std::string_view();
        while (!list.empty()) {
            if (equal_ignoring_case(take_part(list, ','), token)) {
                return true;
            }
        }
    }
    return false;
}

bool is_valid_port(std::string_view port) {
    return !port.empty() && port.size() <= 5 && std::ranges::all_of(port, is_digit);
}

// RFC 9110 §7.2, but only names, IPv4 and bracketed IPv6 addresses, with or without a port.
bool is_valid_host(std::string_view host) {
    if (host.empty()) {
        return false;
    }
    std::size_t end = 0;
    if (host.front() == '[') {
        end = host.find(']');
        if (end == std::string_view::npos || end < 3) {
            return false;
        }
        const auto address = host.substr(1, end - 1);
        if (address.find_first_not_of("0123456789abcdefABCDEF:.") != std::string_view::npos) {
            return false;
        }
        ++end;
    } else {
        end = host_characters.count_leading(host);
        if (end == 0) {
            return false;
        }
    }
    return end == host.size() || (host[end] == ':' && is_valid_port(host.substr(end + 1)));
}

// Headers that are ambiguous if they are repeated.
constexpr std::string_view single_headers[] = {
    "Host",         "Content-Length",   "Transfer-Encoding", "Expect",
    "Content-Type", "Content-Encoding", "Idempotency-Key",   "Authorization",
    "Origin",       "Last-Event-ID",    "Sec-WebSocket-Key", "Sec-WebSocket-Version",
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
    const auto must_be_encoded = [](auto c) { return c <= 0x20 || c >= 0x7f || c == '#'; };
    if (target.empty() || find_byte(target, must_be_encoded) < target.size()) {
        return refuse("The URL contains a character that must be percent-encoded.");
    }
    if (target.front() != '/' && !(target == "*" && request.method == "OPTIONS") &&
        !take_authority(request)) {
        return refuse("The URL must be a path that starts with '/', or http://HOST/PATH.");
    }
    return std::nullopt;
}

MaybeRefusal check_version(std::string_view version, RequestHead& head) {
    if (version.size() != 8 || !version.starts_with("HTTP/") || !is_digit(version[5]) ||
        version[6] != '.' || !is_digit(version[7])) {
        return refuse("The request line must end with HTTP/1.1 or HTTP/1.0.");
    }
    if (version[5] != '1') {
        return refuse("Only HTTP/1.1 and HTTP/1.0 are supported.", 505);
    }
    // RFC 9110 §2.5: a later minor version is compatible.
    head.minor_version = version[7] == '0' ? 0 : 1;
    return std::nullopt;
}

MaybeRefusal check_request_line(std::string_view line, const GateLimits& limits,
                                RequestHead& head) {
    const auto first = line.find(' ');
    if (first == std::string_view::npos) {
        return refuse("The request line must have a method, a URL and a version.");
    }
    const auto method = line.substr(0, first);
    if (!is_token(method)) {
        return refuse("The request method is invalid.");
    }
    const auto last = line.rfind(' ');
    if (last == first) {
        return refuse("The request line must have a method, a URL and a version.");
    }
    const auto target = line.substr(first + 1, last - first - 1);
    if (target.size() > limits.target_bytes_max) {
        return refuse_target_size(limits);
    }
    if (auto refusal = check_version(line.substr(last + 1), head)) {
        return refusal;
    }
    if (method == "CONNECT") {
        return refuse("CONNECT is not supported: this node is not a proxy.", 501);
    }
    head.request.method = method;
    head.request.target = target;
    return check_target(head.request);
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

MaybeRefusal check_content_length(std::string_view value, RequestHead& head) {
    if (value.empty() || !std::ranges::all_of(value, is_digit)) {
        return refuse("Content-Length must be a single decimal number.");
    }
    if (value.size() > content_length_digits_max) {
        return refuse("Content-Length is too large.");
    }
    std::from_chars(value.data(), value.data() + value.size(), head.content_length.emplace());
    return std::nullopt;
}

// How long the body is.
MaybeRefusal check_framing(RequestHead& head) {
    const auto length = head.request.header("Content-Length");
    const auto encoding = head.request.header("Transfer-Encoding");
    if (encoding.data() == nullptr) {
        return length.data() == nullptr ? std::nullopt : check_content_length(length, head);
    }
    if (auto refusal = check_transfer_encoding(encoding, head)) {
        return refusal;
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
    if (auto refusal = check_framing(head)) {
        return refusal;
    }
    const auto expect = request.header("Expect");
    if (expect.data() != nullptr && !equal_ignoring_case(expect, "100-continue")) {
        return refuse("The only supported value of Expect is 100-continue.", 417);
    }
    // RFC 9110 §10.1.1: ignored from HTTP/1.0 clients.
    head.expect_continue = expect.data() != nullptr && head.minor_version == 1 && head.has_body();
    head.keep_alive = !has_token(request, "Connection", "close") &&
                      (head.minor_version == 1 || has_token(request, "Connection", "keep-alive"));
    if (auto refusal = check_repetitions(request)) {
        return refusal;
    }
    return check_websocket(head);
}

MaybeRefusal take_header(std::string_view line, HttpRequest& request) {
    if (line.front() == ' ' || line.front() == '\t') {
        return refuse("A header must not continue on a second line.");
    }
    const std::string_view name = header_name(line);
    if (name.empty()) {
        return refuse("A header must be NAME: VALUE, without a space before the colon.");
    }
    request.headers.emplace_back(name, trim(line.substr(name.size() + 1)));
    return std::nullopt;
}

// Removes a line from the front of `rest`; `line` is without its CRLF.
MaybeRefusal take_line(std::string_view& rest, std::string_view& line) {
    line = rest.substr(0, find_byte(rest, is_control_character));
    rest.remove_prefix(line.size());
    if (!rest.starts_with("\r\n")) {
        const bool is_end = rest.empty() || rest.front() == '\r' || rest.front() == '\n';
        return refuse(is_end ? wrong_line_end : control_character);
    }
    rest.remove_prefix(2);
    return std::nullopt;
}

HeadScan refused(Refusal refusal) {
    return {HeadScan::Kind::refused, 0, std::move(refusal)};
}

// Finds the end of the head, or an error before it.
HeadScan scan_bytes(std::string_view buffered, std::size_t& scanned) {
    while (true) {
        scanned += find_byte(buffered.substr(scanned), is_control_character);
        const std::string_view rest = buffered.substr(scanned);
        if (rest.empty() || rest == "\r") {
            return {};
        }
        if (!rest.starts_with("\r\n")) {
            const bool is_end = rest.front() == '\r' || rest.front() == '\n';
            return refused(refuse(is_end ? wrong_line_end : control_character));
        }
        if (scanned == 0) {
            return refused(
                refuse("The request must start with a request line, not with an empty line."));
        }
        if (buffered[scanned - 1] == '\n') {
            return {HeadScan::Kind::complete, scanned + 2, {}};
        }
        scanned += 2;
    }
}

}  // namespace

bool is_header(std::string_view line) {
    return !header_name(line).empty();
}

HeadScan scan_head(std::string_view buffered, std::size_t& scanned, const GateLimits& limits) {
    HeadScan scan = scan_bytes(buffered, scanned);
    if (scan.kind == HeadScan::Kind::refused) {
        return scan;
    }
    const std::size_t line_bytes_max = limits.target_bytes_max + line_overhead_bytes;
    const std::size_t end =
        scan.kind == HeadScan::Kind::complete ? scan.head_bytes : buffered.size();
    if (end <= std::min(line_bytes_max, limits.fields_bytes_max)) {
        return scan;
    }
    const auto line_end = buffered.substr(0, line_bytes_max).find('\n');
    if (line_end == std::string_view::npos) {
        return end < line_bytes_max ? scan : refused(refuse_target_size(limits));
    }
    // The empty line doesn't count.
    if (end - line_end - 1 > limits.fields_bytes_max + 2) {
        return refused(refuse_headers_size(limits));
    }
    return scan;
}

std::optional<Refusal> check_head(std::string_view bytes, const GateLimits& limits,
                                  RequestHead& head) {
    head.request.headers.clear();
    head.request.body = {};
    head.request.authority = {};
    head.request.upgrade_websocket = false;
    head.keep_alive = false;
    head.chunked = false;
    head.expect_continue = false;
    head.content_length.reset();
    std::string_view line;
    if (auto refusal = take_line(bytes, line)) {
        return refusal;
    }
    if (auto refusal = check_request_line(line, limits, head)) {
        return refusal;
    }
    if (bytes.size() > limits.fields_bytes_max + 2) {
        return refuse_headers_size(limits);
    }
    while (true) {
        if (auto refusal = take_line(bytes, line)) {
            return refusal;
        }
        if (line.empty()) {
            break;
        }
        if (head.request.headers.size() == limits.fields_max) {
            return refuse(
                "The request has more than " + std::to_string(limits.fields_max) + " headers.",
                431);
        }
        if (auto refusal = take_header(line, head.request)) {
            return refusal;
        }
    }
    if (!bytes.empty()) {
        return refuse("There is data after the empty line that ends the headers.");
    }
    return check_headers(head);
}

}  // namespace cairn::server
