#include "server/http/http_types.h"

#include <algorithm>
#include <ctime>

#include "server/base/append.h"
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

void append_status_line(int status, std::string& out) {
    append_all(out, "HTTP/1.1 ", static_cast<unsigned>(status), " ", reason_phrase(status),
               "\r\nDate: ", http_date(), "\r\n");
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

std::size_t HttpRequest::count(std::string_view name) const {
    return static_cast<std::size_t>(std::count_if(
        headers.begin(), headers.end(),
        [name](const auto& header) { return equal_ignoring_case(header.first, name); }));
}

void HttpResponse::reset() {
    status = 200;
    content_type = "application/json";
    headers.clear();
    body.clear();
    later_bytes.reset();
    problem.reset();
    close = false;
    head_only = false;
}

void HttpResponse::add_header(std::string_view name, std::string_view value) {
    append_all(headers, name, ": ", value, "\r\n");
    const auto end = headers.end() - 2;
    std::replace_if(
        end - std::ssize(value), end,
        [](char c) { return is_control_character(static_cast<unsigned char>(c)); }, ' ');
}

std::vector<std::pair<std::string_view, std::string_view>> split_headers(std::string_view lines) {
    std::vector<std::pair<std::string_view, std::string_view>> headers;
    while (!lines.empty()) {
        const std::string_view line = lines.substr(0, lines.find("\r\n"));
        const std::size_t colon = line.find(": ");
        headers.emplace_back(line.substr(0, colon), line.substr(colon + 2));
        lines.remove_prefix(line.size() + 2);
    }
    return headers;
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

void append_response(const HttpResponse& response, bool keep_alive, std::string& out) {
    append_status_line(response.status, out);
    const bool bodiless = never_has_body(response.status);
    const std::uint64_t body_bytes = response.later_bytes.value_or(response.body.size());
    if (!bodiless && body_bytes > 0) {
        append_all(out, "Content-Length: ", body_bytes, "\r\nContent-Type: ", response.content_type,
                   "\r\n");
    } else if (!bodiless) {
        out += "Content-Length: 0\r\n";
    }
    out += response.headers;
    // HTTP/1.0 clients need keep-alive to be confirmed.
    out += keep_alive && !response.close ? "Connection: keep-alive\r\n\r\n"
                                         : "Connection: close\r\n\r\n";
    if (!bodiless && !response.head_only) {
        out += response.body;
    }
}

void append_endless_head(const HttpResponse& response, bool chunked, std::string& out) {
    append_status_line(response.status, out);
    append_all(out, "Content-Type: ", response.content_type, "\r\n", response.headers,
               chunked ? "Transfer-Encoding: chunked\r\n" : "", "Connection: close\r\n\r\n");
}

}  // namespace cairn::server
