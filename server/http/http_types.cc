#include "server/http/http_types.h"

#include <algorithm>
#include <charconv>
#include <ctime>

#include "server/base/find_byte.h"
#include "server/base/optional_whitespace.h"

namespace cairn::server {
namespace {

// The most frequent first.
constexpr std::pair<int, std::string_view> reason_phrases[] = {
    {200, "OK"},
    {201, "Created"},
    {101, "Switching Protocols"},
    {204, "No Content"},
    {304, "Not Modified"},
    {400, "Bad Request"},
    {401, "Unauthorized"},
    {403, "Forbidden"},
    {404, "Not Found"},
    {405, "Method Not Allowed"},
    {408, "Request Timeout"},
    {409, "Conflict"},
    {410, "Gone"},
    {412, "Precondition Failed"},
    {413, "Content Too Large"},
    {414, "URI Too Long"},
    {415, "Unsupported Media Type"},
    {417, "Expectation Failed"},
    {421, "Misdirected Request"},
    {422, "Unprocessable Content"},
    {426, "Upgrade Required"},
    {429, "Too Many Requests"},
    {431, "Request Header Fields Too Large"},
    {500, "Internal Server Error"},
    {501, "Not Implemented"},
    {503, "Service Unavailable"},
    {504, "Gateway Timeout"},
    {505, "HTTP Version Not Supported"},
    {507, "Insufficient Storage"},
};

char lower(char c) {
    return c >= 'A' && c <= 'Z' ? static_cast<char>(c + ('a' - 'A')) : c;
}

void append_header(std::string_view name, std::string_view value, std::string& out) {
    out.append(name).append(": ");
    // A line end in a value would let it add headers or a whole response.
    for (std::size_t at = 0; (at = find_byte(value, is_control_character)) < value.size();) {
        out.append(value.substr(0, at)).append(" ");
        value.remove_prefix(at + 1);
    }
    out.append(value).append("\r\n");
}

void append_status_line(int status, std::string& out) {
    out += "HTTP/1.1 ";
    append_number(static_cast<std::uint64_t>(status), out);
    out += ' ';
    out += reason_phrase(status);
    out += "\r\nDate: ";
    out += http_date();
    out += "\r\n";
}

// RFC 9110 §6.4.1: these end with their headers.
bool never_has_body(int status) {
    return status < 200 || status == 204 || status == 304;
}

// RFC 9110 §12.4.2: "0.5" is 500.
int parse_weight(std::string_view text) {
    if (text.empty() || text.size() > 5 || (text[0] != '0' && text[0] != '1') ||
        (text.size() > 1 && text[1] != '.')) {
        return 1000;
    }
    int weight = (text[0] - '0') * 1000;
    int unit = 100;
    for (const char digit : text.substr(std::min<std::size_t>(2, text.size()))) {
        if (digit < '0' || digit > '9') {
            return 1000;
        }
        weight += (digit - '0') * unit;
        unit /= 10;
    }
    return std::min(weight, 1000);
}

}  // namespace

bool equal_ignoring_case(std::string_view a, std::string_view b) {
    return a.size() == b.size() && (a == b || std::ranges::equal(a, b, {}, lower, lower));
}

std::string_view HttpRequest::header(std::string_view name) const {
    for (const auto& [field, value] : headers) {
        if (equal_ignoring_case(field, name)) {
            return value.data() == nullptr ? std::string_view("") : value;
        }
    }
    return {};
}

std::size_t HttpRequest::count(std::string_view name) const {
    return static_cast<std::size_t>(std::count_if(
        headers.begin(), headers.end(),
        [name](const auto& header) { return equal_ignoring_case(header.first, name); }));
}

void HttpResponse::reset() {
    status = 200;
    content_type = "application/json";
    headers.clear();
    server_timing.clear();
    body.clear();
    later_bytes.reset();
    problem.reset();
    close = false;
    head_only = false;
}

void HttpResponse::add_header(std::string_view name, std::string_view value) {
    headers.emplace_back(name, value);
}

std::string_view take_part(std::string_view& value, char separator) {
    const std::size_t end = std::min(value.find(separator), value.size());
    const auto part = trim(value.substr(0, end));
    value.remove_prefix(std::min(end + 1, value.size()));
    return part;
}

std::vector<std::pair<std::string_view, int>> weighted_elements(std::string_view value) {
    std::vector<std::pair<std::string_view, int>> result;
    while (!value.empty()) {
        auto element = take_part(value, ',');
        auto& [name, weight] = result.emplace_back(take_part(element, ';'), 1000);
        while (!element.empty()) {
            const auto parameter = take_part(element, ';');
            if (parameter.starts_with("q=") || parameter.starts_with("Q=")) {
                weight = parse_weight(parameter.substr(2));
                break;
            }
        }
    }
    return result;
}

std::string_view media_type(std::string_view content_type) {
    const auto type = take_part(content_type, ';');
    while (!content_type.empty()) {
        const auto parameter = take_part(content_type, ';');
        const std::size_t equals = parameter.find('=');
        if (equals == std::string_view::npos ||
            !equal_ignoring_case(parameter.substr(0, equals), "charset")) {
            continue;
        }
        auto charset = parameter.substr(equals + 1);
        if (charset.size() >= 2 && charset.front() == '"' && charset.back() == '"') {
            charset = charset.substr(1, charset.size() - 2);
        }
        if (!equal_ignoring_case(charset, "utf-8")) {
            return {};
        }
    }
    return type;
}

std::string_view reason_phrase(int status) {
    for (const auto& [known, phrase] : reason_phrases) {
        if (known == status) {
            return phrase;
        }
    }
    return "Unknown";
}

std::string_view http_date() {
    static thread_local std::time_t rendered = -1;
    static thread_local char text[sizeof "Sun, 06 Nov 1994 08:49:37 GMT"];
    const std::time_t now = std::time(nullptr);
    if (now != rendered) {
        std::tm utc{};
        ::gmtime_r(&now, &utc);
        std::strftime(text, sizeof text, "%a, %d %b %Y %H:%M:%S GMT", &utc);
        rendered = now;
    }
    return {text, sizeof text - 1};
}

void append_number(std::uint64_t number, std::string& out) {
    char digits[20];
    const auto end = std::to_chars(digits, digits + sizeof digits, number).ptr;
    out.append(digits, static_cast<std::size_t>(end - digits));
}

void append_response(const HttpResponse& response, bool keep_alive, std::string& out) {
    append_status_line(response.status, out);
    const bool bodiless = never_has_body(response.status);
    if (!bodiless) {
        out += "Content-Length: ";
        const std::uint64_t body_bytes = response.later_bytes.value_or(response.body.size());
        append_number(body_bytes, out);
        out += "\r\n";
        if (body_bytes > 0) {
            append_header("Content-Type", response.content_type, out);
        }
    }
    for (const auto& [name, value] : response.headers) {
        append_header(name, value, out);
    }
    if (!response.server_timing.empty()) {
        append_header("Server-Timing", response.server_timing, out);
    }
    // HTTP/1.0 clients need keep-alive to be confirmed.
    out += keep_alive && !response.close ? "Connection: keep-alive" : "Connection: close";
    out += "\r\n\r\n";
    if (!bodiless && !response.head_only) {
        out += response.body;
    }
}

void append_endless_head(const HttpResponse& response, bool chunked, std::string& out) {
    append_status_line(response.status, out);
    append_header("Content-Type", response.content_type, out);
    for (const auto& [name, value] : response.headers) {
        append_header(name, value, out);
    }
    if (chunked) {
        append_header("Transfer-Encoding", "chunked", out);
    }
    out += "Connection: close\r\n\r\n";
}

}  // namespace cairn::server
