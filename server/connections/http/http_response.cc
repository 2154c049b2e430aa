#include "server/connections/http/http_response.h"

#include <algorithm>
#include <ctime>

#include <boost/beast/http/status.hpp>

#include "server/base/append.h"
#include "server/base/find_byte.h"
#include "server/base/optional_whitespace.h"
#include "server/base/reason_phrase.h"

namespace cairn::server {
namespace {

void begin_head(const HttpResponse& response, std::string& out) {
    namespace http = boost::beast::http;
    const auto status = static_cast<unsigned>(response.status);
    const std::string_view reason =
        response.problem ? reason_phrase(response.status)
                         : std::string_view(http::obsolete_reason(http::int_to_status(status)));
    append_all(out, "HTTP/1.1 ", status, " ", reason, "\r\n");
    out += response.header_lines();
}

void end_head(const HttpResponse& response, std::string& out) {
    // HTTP/1.0 clients need keep-alive to be confirmed.
    append_all(
        out, "Date: ", http_date(),
        "\r\nConnection: ", std::string_view(response.close ? "close\r\n" : "keep-alive\r\n"),
        std::string_view(response.is_chunked ? "Transfer-Encoding: chunked\r\n\r\n" : "\r\n"));
}

}  // namespace

void HttpResponse::add_header(std::string_view name, std::string_view value) {
    add_lines(name, ": ", value);
    if (find_byte(value, is_control_character) < value.size()) {
        const auto end = header_lines_.end() - 2;
        std::replace_if(
            end - std::ssize(value), end, [](unsigned char c) { return is_control_character(c); },
            ' ');
    }
}

std::vector<std::pair<std::string_view, std::string_view>> HttpResponse::headers() const {
    std::vector<std::pair<std::string_view, std::string_view>> all;
    for (std::string_view rest = header_lines_; !rest.empty();) {
        const std::string_view line = rest.substr(0, rest.find('\r'));
        all.emplace_back(line.substr(0, line.find(':')), trim(line.substr(line.find(':') + 1)));
        rest.remove_prefix(line.size() + 2);
    }
    return all;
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

void append_head(const HttpResponse& response, std::string& out) {
    begin_head(response, out);
    const std::uint64_t bytes = response.download ? response.download->bytes : response.body.size();
    if (response.status != 204 && response.status != 304 && !response.is_chunked) {
        append_all(out, "Content-Length: ", bytes, "\r\n");
    }
    if (bytes > 0) {
        append_all(out, "Content-Type: ", response.content_type, "\r\n");
    }
    end_head(response, out);
}

void append_endless_head(HttpResponse& response, bool is_chunked, std::string& out) {
    response.close = true;
    response.is_chunked = is_chunked;
    response.add_header("Content-Type", response.content_type);
    begin_head(response, out);
    end_head(response, out);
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
