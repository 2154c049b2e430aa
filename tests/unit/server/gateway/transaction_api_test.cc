// Transactions, leases, prefixes and ttls through the HTTP API.
#include <array>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "tests/unit/server/support/api_harness.h"

namespace {

using namespace cairn;
using namespace cairn::server;

struct Api : ApiHarness {
    std::string ask(std::string_view method, std::string_view target, std::string_view body = {},
                    Headers headers = {}) {
        headers.emplace_back("Content-Type", "application/json");
        const int answered = status(method, target, headers, body);
        return std::to_string(answered) + " " + response.body;
    }
    std::string transact(const std::string& operations) {
        return ask("POST", "/v1/txn", "{\"operations\":[" + operations + "]}");
    }
};

TEST_CASE("txn: results in order, and what failed") {
    Api api;
    CHECK(api.ask("PUT", "/v1/values/a", R"({"value":"1"})") == R"(201 {"name":"a","index":2})");
    CHECK(api.transact(R"({"put":{"name":"a","value":"2","prev_index":2}},
                          {"get":{"name":"a"}},{"get":{"name":"x"}},
                          {"check":{"name":"x","index":0}},
                          {"delete":{"name":"x"}},{"put":{"name":"b","value_base64":"/w=="}},
                          {"get":{"name":"b"}})") ==
          R"(200 {"index":3,"results":[{"index":3,"prev_value":{"value":"1","index":2}},)"
          R"({"value":"2","index":3},{"value":null},{},{"deleted":false},{"index":3},)"
          R"({"value_base64":"/w==","index":3}]})");
    const std::string failed =
        api.transact(R"({"put":{"name":"c","value":""}},{"check":{"name":"a","index":2}},)"
                     R"({"put":{"name":"b","value":"","create":true}})");
    CHECK(failed.starts_with("412 "));
    CHECK(failed.find(R"("failed":[{"operation":1,"name":"a","current_index":3},)"
                      R"({"operation":2,"name":"b","current_index":3}])") != std::string::npos);
    CHECK(api.json()["outcome"] == "not_applied");
    CHECK(api.stored("c") == "(none)");
}

TEST_CASE("txn: bad requests say which operation is wrong") {
    Api api;
    for (const char* operations :
         {"", R"({})", R"({"put":{}})", R"({"put":{"name":"a"}})", R"({"get":{"name":"a","x":1}})",
          R"({"get":{"name":""}})", R"({"check":{"name":"a"}})", R"({"swap":{"name":"a"}})",
          R"({"check":{"name":"a","index":-1}})", R"({"delete":{"name":"a","prev_index":"1"}})",
          R"({"put":{"name":"a","value":"","ttl":"soon"}})", R"({"get":{"name":"a","":1}})",
          R"({"put":{"name":"a","value":"","lease":"a"}})",
          R"({"put":{"name":"a","value":""}},{"delete":{"name":"a"}})",
          R"({"put":{"name":"a","value":"","create":true,"prev_index":1}})"}) {
        CAPTURE(operations);
        CHECK(api.transact(operations).starts_with("400 "));
        CHECK(api.detail().size() > 20);
    }
    CHECK(api.ask("POST", "/v1/txn", "[]").starts_with("400 "));
    CHECK(api.machine.applied_index() == 1);
}

TEST_CASE("PUT with a lease, and with create") {
    Api api;
    CHECK(api.ask("PUT", "/v1/values/x", R"({"value":"1","lease":"s"})").starts_with("412 "));
    api.put("s", "session");
    CHECK(api.ask("PUT", "/v1/values/x", R"({"value":"1","lease":"s"})") ==
          R"(201 {"name":"x","index":4})");
    CHECK(api.header("ETag") == "\"4\"");
    CHECK(api.ask("PUT", "/v1/values/x", R"({"value":"2","lease":"s","prev_index":4})") ==
          R"(200 {"name":"x","index":5,"prev_value":{"value":"1","index":4,"lease":"s"}})");
    CHECK(api.ask("PUT", "/v1/values/x", R"({"value":"3","lease":"s","prev_index":4})")
              .starts_with("412 "));
    CHECK(api.json()["current_index"] == 5);
    CHECK(api.ask("PUT", "/v1/values/y", R"({"value":"1","lease":"x"})").starts_with("400 "));
    CHECK(api.ask("PUT", "/v1/values/x", R"({"value":"1","create":true})").starts_with("412 "));
    CHECK(api.ask("PUT", "/v1/values/z", R"({"value":"1","create":true})").starts_with("201 "));
    CHECK(api.ask("DELETE", "/v1/values/s").starts_with("200 "));
    CHECK(api.stored("x") == "(none)");
}

TEST_CASE("PATCH sets the ttl only") {
    Api api;
    CHECK(api.ask("PATCH", "/v1/values/a", R"({"ttl":"10s"})").starts_with("404 "));
    api.put("a", "1");
    CHECK(api.ask("PATCH", "/v1/values/a", R"({"ttl":"1d"})") == R"(200 {"name":"a","index":3})");
    CHECK(api.machine.get("a")->deadline_ns > api.now_ns);
    CHECK(api.ask("PATCH", "/v1/values/a", R"({"ttl":"10s"})", {{"If-Match", "\"2\""}})
              .starts_with("412 "));
    CHECK(api.ask("PATCH", "/v1/values/a", R"({"ttl":"10s"})", {{"If-Match", "\"3\""}})
              .starts_with("200 "));
    for (const char* body :
         {"", "{}", R"({"ttl":5})", R"({"ttl":"x"})", R"({"ttl":"1s","value":""})"}) {
        CHECK(api.ask("PATCH", "/v1/values/a", body).starts_with("400 "));
    }
}

TEST_CASE("If-None-Match: a copy from before a PATCH is not current") {
    Api api;
    CHECK(api.ask("PUT", "/v1/values/a", R"({"value":"1","ttl":"1s"})").starts_with("201 "));
    const std::string tag = api.header("ETag");
    CHECK(api.ask("PATCH", "/v1/values/a", R"({"ttl":"9s"})").starts_with("200 "));
    CHECK(api.status("GET", "/v1/values/a", {{"If-None-Match", tag}}) == 200);
    CHECK(api.json()["expire"] == "1970-01-01T00:00:10.000Z");
    CHECK(api.status("GET", "/v1/raw/a", {{"If-None-Match", tag}}) == 200);
    CHECK(api.header("Cairn-Expire") == "1970-01-01T00:00:10.000Z");
    CHECK(api.status("GET", "/v1/values/a", {{"If-None-Match", "*"}}) == 304);
}

TEST_CASE("every write has Server-Timing, and brings its request id to the node") {
    Api api;
    for (const auto& [method, target, body] : std::vector<std::array<std::string_view, 3>>{
             {"PUT", "/v1/values/a", R"({"value":"1"})"},
             {"PUT", "/v1/values/b", R"({"value":"1","lease":"a"})"},
             {"PATCH", "/v1/values/a", R"({"ttl":"1s"})"},
             {"POST", "/v1/values/c", R"({"set":{}})"},
             {"POST", "/v1/txn", R"({"operations":[{"delete":{"name":"c"}}]})"},
             {"DELETE", "/v1/values/b", ""},
             {"DELETE", "/v1/values?prefix=a", ""}}) {
        CAPTURE(method);
        CAPTURE(target);
        CHECK(api.ask(method, target, body, {{"X-Request-Id", "id-1"}}).starts_with("20"));
        CHECK(api.header("Server-Timing").starts_with("total;dur="));
        CHECK(api.header("X-Request-Id") == "id-1");
        CHECK(api.asked<Write>().query.request_id == "id-1");
    }
    api.send("GET", "/v1/values");
    CHECK(api.header("Server-Timing").empty());
}

TEST_CASE("DELETE of a prefix, one level of a list, and a search") {
    Api api;
    for (const char* name : {"app/web/1", "app/web/2", "app/x", "b"}) {
        api.put(name, "v");
    }
    CHECK(api.ask("GET", "/v1/values?prefix=app/&delimiter=/&keys_only=true") ==
          R"(200 {"values":[{"name":"app/x","index":4}],"folders":["app/web/"]})");
    CHECK(api.ask("GET", "/v1/values?prefix=app/&delimiter=/&limit=1") ==
          R"(200 {"values":[],"folders":["app/web/"],"next":"app/web/"})");
    CHECK(api.ask("GET", "/v1/values?delimiter=ab").starts_with("400 "));
    CHECK(api.ask("GET", "/v1/values?delimiter=/&at_index=2") ==
          R"(200 {"values":[],"folders":["app/"]})");
    CHECK(api.ask("GET", "/v1/values?search=web&at=2").starts_with("400 "));
    CHECK(api.ask("GET", "/v1/values?prefix=app/&search=WEB+2&keys_only=true") ==
          R"(200 {"values":[{"name":"app/web/2","index":3}]})");
    CHECK(api.ask("GET", "/v1/values?search=web&limit=1&keys_only=true") ==
          R"(200 {"values":[{"name":"app/web/1","index":2}],"next":"app/web/1"})");
    CHECK(api.ask("GET", "/v1/values?search=web&delimiter=/").starts_with("400 "));
    CHECK(api.ask("DELETE", "/v1/values").starts_with("400 "));
    CHECK(api.ask("DELETE", "/v1/values?prefix=app/") == R"(200 {"deleted":3,"index":6})");
    CHECK(api.ask("DELETE", "/v1/values?prefix=app/") == R"(200 {"deleted":0,"index":7})");
    CHECK(api.stored("b") == "v");
}

TEST_CASE("history: newest first, page by page") {
    Api api;
    CHECK(api.ask("GET", "/v1/history/a").starts_with("404 "));
    api.put("a", "1");
    api.put("a", "2");
    CHECK(api.ask("DELETE", "/v1/values/a").starts_with("200 "));
    const nlohmann::json all = (api.ask("GET", "/v1/history/a"), api.json());
    REQUIRE(all["versions"].size() == 3);
    CHECK(all["versions"][0]["deleted"] == true);
    CHECK(all["versions"][1]["value"] == "2");
    CHECK(all["versions"][1].contains("time"));
    CHECK_FALSE(all.contains("truncated"));
    CHECK(api.ask("GET", "/v1/history/a?limit=1&after=4").find(R"("value":"2")") !=
          std::string::npos);
    CHECK(api.json()["next"] == 3);
}

}  // namespace
