#include <cmath>
#include <ctime>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

#include "server/base/reason_phrase.h"
#include "server/connections/http/allowed_origins.h"
#include "server/connections/http/http_problem.h"

namespace {

using namespace cairn::server;
using Json = nlohmann::json;
using namespace std::string_literals;

Json json_of(const HttpProblem& problem) {
    std::string text;
    append_problem_json(problem, text);
    return Json::parse(text);
}

TEST_CASE("problem: members and headers") {
    const std::string bytes = last_response_bytes(Problem{.reason = Reason::condition_failed,
                                                          .detail = "Say \"why\"\n",
                                                          .outcome = Outcome::not_applied,
                                                          .retry_after_s = 1,
                                                          .current_index = 42,
                                                          .leader = 3});
    CHECK(bytes.starts_with("HTTP/1.1 412 Precondition Failed\r\n"));
    CHECK(bytes.find("\r\nContent-Type: application/problem+json\r\n") != std::string::npos);
    const auto body = Json::parse(bytes.substr(bytes.find("\r\n\r\n")));
    CHECK(body == Json{{"type", "about:blank"},
                       {"title", "Precondition Failed"},
                       {"status", 412},
                       {"detail", "Say \"why\"\n"},
                       {"code", "CONFLICT"},
                       {"reason", "condition_failed"},
                       {"outcome", "not_applied"},
                       {"current_index", 42},
                       {"leader", 3}});
    CHECK(bytes.find("\r\nETag: \"42\"\r\n") != std::string::npos);
    CHECK(bytes.find("\r\nRetry-After: 1\r\n") != std::string::npos);
}

TEST_CASE("problem: what isn't known is left out") {
    HttpResponse response = Problem{Reason::missing_for_guard, "x"};
    response.render_problem();
    CHECK(response.status == 412);
    CHECK(response.headers().empty());
    const auto body = Json::parse(response.body);
    CHECK(body["code"] == "NOT_FOUND");
    CHECK(body["status"] == 412);
    CHECK(body.contains("reason"));
    CHECK(body.size() == 6);
    CHECK(json_of(Problem{Reason::timeout, "x", Outcome::unknown})["outcome"] == "unknown");
}

TEST_CASE("problem: the usual reasons have the status and the code of the table") {
    const std::vector<std::tuple<Reason, int, std::string>> rows = {
        {Reason::invalid_request, 400, "INVALID"},
        {Reason::invalid_token, 401, "UNAUTHORIZED"},
        {Reason::too_many_attempts, 429, "UNAUTHORIZED"},
        {Reason::not_permitted, 403, "FORBIDDEN"},
        {Reason::no_such_value, 404, "NOT_FOUND"},
        {Reason::index_too_old, 410, "NOT_FOUND"},
        {Reason::condition_failed, 412, "CONFLICT"},
        {Reason::missing_for_guard, 412, "NOT_FOUND"},
        {Reason::value_exists, 412, "ALREADY_EXISTS"},
        {Reason::wrong_state, 409, "CONFLICT"},
        {Reason::body_too_large, 413, "TOO_LARGE"},
        {Reason::unsupported_media_type, 415, "UNSUPPORTED_MEDIA_TYPE"},
        {Reason::idempotency_key_reused, 422, "IDEMPOTENCY_MISMATCH"},
        {Reason::overloaded, 503, "OVERLOADED"},
        {Reason::not_ready, 503, "UNAVAILABLE"},
        {Reason::timeout, 504, "TIMEOUT"},
        {Reason::disk_full, 507, "DISK_FULL"},
        {Reason::store_full, 507, "QUOTA_EXCEEDED"},
        {Reason::internal_error, 500, "INTERNAL"},
    };
    for (const auto& [reason, status, code] : rows) {
        const Json body = json_of(Problem{reason, "x"});
        CHECK(body["status"] == status);
        CHECK(body["code"] == code);
        CHECK(reason_phrase(status).find("nknown") == std::string::npos);
    }
}

TEST_CASE("problem: what a client sent can't break the answer") {
    CHECK(json_of(invalid(shown("\xff\"\\\r\n\0<script>"s)))["detail"] ==
          "\"\xef\xbf\xbd\"\\\r\n\0<script>\""s);
    CHECK(shown(std::string(1000, 'a')).size() < 80);
    const std::string cut_inside = std::string(63, 'a') + "\xc3\xa4";
    CHECK_NOTHROW(json_of(invalid(shown(cut_inside))));
}

TEST_CASE("refusals close, with their code") {
    CHECK(last_response_bytes(refusal(400, "x")).find("\r\nConnection: close\r\n") !=
          std::string::npos);
    CHECK(json_of(refusal(400, "x"))["code"] == "INVALID");
    CHECK(json_of(refusal(414, "x"))["code"] == "URI_TOO_LONG");
    CHECK(json_of(refusal(431, "x"))["code"] == "HEADERS_TOO_LARGE");
    CHECK(json_of(refusal(505, "x"))["status"] == 505);
}

using Lines = std::multiset<std::string>;

// The lines of a head in any order. Checks the Date header and leaves it out.
Lines lines_of(const std::string& head) {
    REQUIRE(head.starts_with("HTTP/1.1 "));
    REQUIRE(head.find("\r\n\r\n") + 4 == head.size());
    Lines lines;
    std::tm date{};
    for (std::size_t at = 0, end = 0; at + 2 < head.size(); at = end + 2) {
        end = head.find("\r\n", at);
        const std::string line = head.substr(at, end - at);
        if (::strptime(line.c_str(), "Date: %a, %d %b %Y %H:%M:%S GMT", &date) == nullptr) {
            lines.insert(line);
        }
    }
    CHECK(std::abs(std::difftime(::timegm(&date), std::time(nullptr))) <= 60);
    return lines;
}

Lines head_of(HttpResponse response) {
    std::string head;
    append_head(response, head);
    return lines_of(head);
}

TEST_CASE("response: bytes") {
    HttpResponse created("{}");
    created.status = 201;
    created.set_entity_tag(7);
    CHECK(head_of(std::move(created)) == Lines{"HTTP/1.1 201 Created", "Content-Length: 2",
                                               "Content-Type: application/json", "ETag: \"7\"",
                                               "Connection: keep-alive"});
    HttpResponse last;
    last.close = true;
    CHECK(head_of(std::move(last)) ==
          Lines{"HTTP/1.1 200 OK", "Content-Length: 0", "Connection: close"});
    for (const auto& [status, line] :
         {std::pair(204, "HTTP/1.1 204 No Content"), std::pair(304, "HTTP/1.1 304 Not Modified")}) {
        HttpResponse empty;
        empty.status = status;
        CHECK(head_of(std::move(empty)) == Lines{line, "Connection: keep-alive"});
    }
}

TEST_CASE("response: the head of a body without a known length") {
    for (const bool is_chunked : {false, true}) {
        HttpResponse response;
        response.content_type = "text/plain";
        std::string head;
        append_endless_head(response, is_chunked, head);
        Lines expected{"HTTP/1.1 200 OK", "Content-Type: text/plain", "Connection: close"};
        if (is_chunked) {
            expected.insert("Transfer-Encoding: chunked");
        }
        CHECK(lines_of(head) == expected);
    }
}

TEST_CASE("response: a header value can't end its line") {
    HttpResponse response;
    response.add_header("X", "a\r\nSet-Cookie: b\n\0c\td"s);
    CHECK(head_of(std::move(response)).contains("X: a  Set-Cookie: b  c\td"));
}

TEST_CASE("hosts that this node answers to") {
    const std::vector<std::string> names = {"cairn.example", "Node-1:8080", "[fe80::1]:80"};
    for (const char* host :
         {"localhost", "LOCALHOST:8080", "localhost.", "127.0.0.1", "127.0.0.1:8080", "10.1.2.3",
          "[::1]", "[::1]:8080", "[fe80::1]", "cairn.example", "Cairn.Example:99",
          "cairn.example.:80", "node-1:1"}) {
        CAPTURE(host);
        CHECK(host_allowed(host, names));
    }
    for (const char* host :
         {"", "evil.example", "evil.example:8080", "localhost.evil.example", "cairn.example.evil",
          "xcairn.example", "127.0.0.1.evil.example", "127.0.0.256", "1.2.3", "1.2.3.4.5",
          "0x7f.0.0.1", "2130706433", "127.0.0.0001", "node-2", ".", ":80"}) {
        CAPTURE(host);
        CHECK_FALSE(host_allowed(host, names));
    }
}

TEST_CASE("origins") {
    HttpRequest request;
    request.headers = {{"Host", "localhost:8080"}};
    CHECK(origin_allowed(request, {}));
    for (const char* origin :
         {"http://localhost:8080", "https://localhost:8080", "http://LocalHost:8080"}) {
        request.headers = {{"Host", "localhost:8080"}, {"Origin", origin}};
        CHECK(origin_allowed(request, {}));
    }
    for (const char* origin :
         {"", "null", "http://localhost", "http://localhost:8081", "http://evil.example",
          "http://localhost:8080.evil.example", "http://localhost:8080/", "localhost:8080",
          "file://localhost:8080", "http://"}) {
        CAPTURE(origin);
        request.headers = {{"Host", "localhost:8080"}, {"Origin", origin}};
        CHECK_FALSE(origin_allowed(request, {}));
    }
    request.headers = {{"Origin", "http://"}};
    CHECK_FALSE(origin_allowed(request, {}));
}

TEST_CASE("origins: without one, what the browser says of the site") {
    HttpRequest request;
    for (const char* site : {"same-origin", "none"}) {
        request.headers = {{"Host", "localhost:8080"}, {"Sec-Fetch-Site", site}};
        CHECK(origin_allowed(request, {}));
    }
    for (const char* site : {"cross-site", "same-site", "Same-Origin", ""}) {
        CAPTURE(site);
        request.headers = {{"Host", "localhost:8080"}, {"Sec-Fetch-Site", site}};
        CHECK_FALSE(origin_allowed(request, {}));
        // An origin that is named is what counts: a page of an allowed one is of another site.
        request.headers.emplace_back("Origin", "https://app.example.com");
        CHECK(origin_allowed(request, {{"https://app.example.com"}}));
    }
}

}  // namespace
