#include <string>

#include <doctest/doctest.h>

#include "tests/unit/server/support/api_harness.h"

namespace {

using namespace cairn::server;

constexpr DashboardFile files[] = {
    {"index.html", "text/html; charset=utf-8", "\"p1\"", "<html>", "packed page"},
    {"app.js", "text/javascript; charset=utf-8", "\"j1\"", "let a = 1;", "packed script"},
    {"cairn.js", "text/javascript; charset=utf-8", "\"c1\"", "export {};", "packed client"},
};

struct DashboardHarness : ApiHarness {
    explicit DashboardHarness(std::span<const DashboardFile> built_in,
                              const std::vector<std::string>& addresses = {}) {
        dashboard = built_in;
        for (const auto& address : addresses) {
            cluster.members.emplace_back().http_address = address;
        }
    }
};

TEST_CASE("dashboard: the page, and with whom it may speak") {
    DashboardHarness api(files, {"127.0.0.1:8080", "", "[::1]:8081", "node-3.example:80"});
    CHECK(api.send("GET", "/").status == 200);
    CHECK(api.response.body == "<html>");
    CHECK(api.header("Content-Type") == "text/html; charset=utf-8");
    const std::string policy = api.header("Content-Security-Policy");
    CHECK(policy.starts_with("default-src 'none'; script-src 'self'; style-src 'self'; "));
    CHECK(policy.ends_with(
        "connect-src 'self' http://127.0.0.1:8080 ws://127.0.0.1:8080 http://[::1]:8081 "
        "ws://[::1]:8081 http://node-3.example:80 ws://node-3.example:80"));
    CHECK(policy.find("frame-src 'self'; frame-ancestors 'self'") != std::string::npos);
    CHECK(policy.find("unsafe") == std::string::npos);
    CHECK(api.header("X-Content-Type-Options") == "nosniff");
}

TEST_CASE("dashboard: a member's address adds nothing else to the policy") {
    DashboardHarness api(files, {"a; script-src *", "a,b", "a b", "*", "a/b", "'self'"});
    api.send("GET", "/");
    CHECK(api.header("Content-Security-Policy").ends_with("connect-src 'self'"));
}

TEST_CASE("dashboard: a program without it says how to get it") {
    DashboardHarness api(std::span<const DashboardFile>{});
    CHECK(api.send("GET", "/").status == 200);
    CHECK(api.response.body.find("built without the dashboard") != std::string::npos);
    CHECK(api.response.body.find("npm") != std::string::npos);
    CHECK(api.header("Content-Security-Policy").starts_with("default-src 'none'"));
    CHECK(api.status("GET", "/dashboard/app.js") == 404);
}

TEST_CASE("dashboard: files by name, and no others") {
    DashboardHarness api(files);
    CHECK(api.status("GET", "/dashboard/app.js") == 200);
    CHECK(api.response.body == "let a = 1;");
    CHECK(api.header("Content-Type") == "text/javascript; charset=utf-8");
    CHECK(api.header("ETag") == "\"j1\"");
    CHECK(api.header("Cache-Control") == "no-cache");
    CHECK(api.header("Vary") == "Accept-Encoding");
    // The page itself and the client have only one address.
    for (const char* name :
         {"", "app", "app.js/", "/app.js", "index.html", "cairn.js", "../app.js", "APP.JS"}) {
        CAPTURE(name);
        CHECK(api.status("GET", "/dashboard/" + std::string(name)) == 404);
    }
}

TEST_CASE("dashboard: the JavaScript client, also for pages of allowed origins") {
    DashboardHarness api(files);
    CHECK(api.status("GET", "/cairn.js") == 200);
    CHECK(api.response.body == "export {};");
    CHECK(api.header("ETag") == "\"c1\"");
    CHECK(api.header("Cache-Control") == "no-cache");
    CHECK(api.header("X-Content-Type-Options") == "nosniff");
    CHECK(api.status("GET", "/cairn.js", {{"If-None-Match", "\"c1\""}}) == 304);
    CHECK(DashboardHarness(std::span<const DashboardFile>{}).status("GET", "/cairn.js") == 404);
}

TEST_CASE("dashboard: a client that has the file doesn't get it again") {
    DashboardHarness api(files, {"a:1"});
    const std::string script = "/dashboard/app.js";
    CHECK(api.status("GET", script, {{"If-None-Match", "\"other\", W/\"j1\""}}) == 304);
    CHECK(api.response.body.empty());
    CHECK(api.header("ETag") == "\"j1\"");
    CHECK(api.status("GET", script, {{"If-None-Match", "\"j2\""}}) == 200);
    // To a cache, the compressed file is another one.
    CHECK(api.status("GET", script, {{"If-None-Match", "\"j1\""}, {"Accept-Encoding", "gzip"}}) ==
          200);
    CHECK(api.status("GET", script,
                     {{"If-None-Match", "\"j1-gzip\""}, {"Accept-Encoding", "gzip"}}) == 304);
    CHECK(api.status("GET", "/", {{"If-None-Match", "\"p1\""}}) == 304);
    // Browsers use the policy of this response.
    CHECK(api.header("Content-Security-Policy").ends_with("http://a:1 ws://a:1"));
}

TEST_CASE("dashboard: compressed for clients that accept it") {
    DashboardHarness api(files);
    for (const char* text : {"gzip", "deflate, gzip;q=0.5, br", "GZIP", "*", "br;q=1.0, *;q=0.1"}) {
        CAPTURE(text);
        api.send("GET", "/dashboard/app.js", {{"Accept-Encoding", text}});
        CHECK(api.response.body == "packed script");
        CHECK(api.header("Content-Encoding") == "gzip");
    }
    for (const char* text :
         {"", "identity", "br", "gzip;q=0", "gzip; q=0.000, *", "*;q=0", "xgzip"}) {
        CAPTURE(text);
        api.send("GET", "/dashboard/app.js", {{"Accept-Encoding", text}});
        CHECK(api.response.body == "let a = 1;");
        CHECK(api.header("Content-Encoding").empty());
    }
}

TEST_CASE("dashboard: what it asks for again and again is compressed") {
    ApiHarness api;
    for (const char* path : {"/metrics?names=cairn_a", "/v1/cluster"}) {
        CHECK(api.status("GET", path, {{"Accept-Encoding", "gzip"}}) == 200);
        const bool is_compressed = api.response.body.starts_with("\x1f\x8b");
        CHECK(is_compressed == (api.header("Content-Encoding") == "gzip"));
        CHECK(is_compressed == (std::string_view(path) == "/v1/cluster"));  // the other is short
        CHECK(api.header("Vary") == "Accept-Encoding");
    }
}

}  // namespace
