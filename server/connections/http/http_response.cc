#include "server/connections/http/http_response.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <ctime>

#include "server/base/append.h"
#include "server/base/find_byte.h"

namespace cairn::server {
namespace {

void serialize_head(HttpResponse& response, std::string& out) {
    response.head().insert(http::field::date, http_date());
    // HTTP/1.0 clients need keep-alive to be confirmed.
    response.head().insert(http::field::connection, response.close ? "close" : "keep-alive");
    if (response.is_chunked) {
        response.head().insert(http::field::transfer_encoding, "chunked");
    }
    if (response.problem) {
        response.head().reason(reason_phrase(response.status));
    }
    const http::fields::writer writer(response.head(), 11, static_cast<unsigned>(response.status));
    for (const boost::asio::const_buffer part : writer.get()) {
        out.append(static_cast<const char*>(part.data()), part.size());
    }
}

}  // namespace

http::response_header<>& HttpResponse::head() {
    if (!head_) {
        head_ = std::make_unique<http::response_header<>>();
    }
    return *head_;
}

// field::unknown spares Beast looking the name up.
void HttpResponse::add_header(std::string_view name, std::string_view value) {
    if (find_byte(value, is_control_character) == value.size()) {
        head().insert(http::field::unknown, name, value);
        return;
    }
    std::string harmless(value);
    std::ranges::replace_if(
        harmless, [](char c) { return is_control_character(static_cast<unsigned char>(c)); }, ' ');
    head().insert(http::field::unknown, name, harmless);
}

void HttpResponse::add_header(std::string_view name, std::uint64_t number) {
    std::array<char, 20> digits;
    head().insert(
        http::field::unknown, name,
        std::string_view(digits.data(), std::to_chars(digits.begin(), digits.end(), number).ptr));
}

void HttpResponse::set_entity_tag(std::uint64_t index) {
    std::string tag;
    append_all(tag, "\"", index, "\"");
    head().insert(http::field::etag, tag);
}

void HttpResponse::render_problem() {
    content_type = "application/problem+json";
    append_problem_json(*problem, body);
    if (problem->problem.current_index != 0) {
        set_entity_tag(problem->problem.current_index);
    }
    if (problem->problem.retry_after_s != 0) {
        add_header("Retry-After", static_cast<std::uint64_t>(problem->problem.retry_after_s));
    }
    if (status == 401) {
        add_header("WWW-Authenticate", "Bearer");
    }
}

void append_head(HttpResponse& response, std::string& out) {
    const std::uint64_t bytes = response.download ? response.download->bytes : response.body.size();
    if (response.status != 204 && response.status != 304 && !response.is_chunked) {
        response.add_header("Content-Length", bytes);
    }
    if (bytes > 0) {
        response.head().insert(http::field::content_type, response.content_type);
    }
    serialize_head(response, out);
}

void append_endless_head(HttpResponse& response, bool is_chunked, std::string& out) {
    response.close = true;
    response.head().insert(http::field::content_type, response.content_type);
    response.is_chunked = is_chunked;
    serialize_head(response, out);
}

std::string last_response_bytes(HttpResponse response) {
    if (response.problem) {
        response.render_problem();
    }
    response.close = true;
    std::string bytes;
    append_head(response, bytes);
    return bytes + response.body;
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

}  // namespace cairn::server
