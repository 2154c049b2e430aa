#include "server/gateway/routes/router.h"

#include <cctype>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include <doctest/doctest.h>

#include "server/base/version.h"
#include "tests/unit/server/support/api_harness.h"

namespace {

using namespace cairn;
using namespace cairn::server;
using Json = nlohmann::json;
using namespace std::string_literals;

constexpr std::string_view put_x = R"({"value":"x"})";

TEST_CASE("router: a proxy may repeat only a write that is not applied") {
    const NodeView without_leader;
    for (const Failure failure : {Failure::no_leader, Failure::draining, Failure::stuck}) {
        Problem problem = problem_of(failure, "", 0, true);
        problem.outcome = Outcome::not_applied;
        CHECK(is_refusal_by_sick_node(problem, without_leader));
        problem.outcome = Outcome::unknown;
        CHECK_FALSE(is_refusal_by_sick_node(problem, without_leader));
    }
}

TEST_CASE("router: openapi.json describes every route, and no others") {
    ApiHarness api;
    REQUIRE(api.status("GET", "/openapi.json") == 200);
    const Json document = api.json();
    CHECK(document["info"]["version"] == program_version);
    std::size_t described = 0;
    for (const auto& [path, methods] : document["paths"].items()) {
        described += methods.size();
    }
    CHECK(described + 1 == all_routes().size());  // the last route is for OPTIONS *
    for (const Route& route : all_routes().first(described)) {
        CAPTURE(route.path);
        const std::string path(route.path);
        std::string method(route.methods.substr(0, route.methods.find(',')));
        for (char& c : method) {
            c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
        }
        REQUIRE(document["paths"].contains(path));
        REQUIRE(document["paths"][path].contains(method));
        CHECK(document["paths"][path][method].contains("requestBody") ==
              ((route.inputs & Input::body) != 0));
    }
}

TEST_CASE("router: names in paths are decoded once") {
    ApiHarness api;
    const std::vector<std::pair<std::string, std::string>> good = {
        {"a", "a"},       {"a/b", "a/b"},     {"a%2Fb", "a/b"},       {"a%2fb/c", "a/b/c"},
        {"%2525", "%25"}, {"a+b", "a+b"},     {"%C3%A4", "\xc3\xa4"}, {"...", "..."},
        {"a%20b", "a b"}, {".a/b.", ".a/b."}, {"a%3Fb", "a?b"},       {"values", "values"},
    };
    for (const auto& [path, name] : good) {
        CAPTURE(path);
        CHECK(api.send("PUT", "/v1/values/" + path, {}, put_x).status < 300);
        CHECK(api.stored(name) == "x");
        CHECK(api.json()["name"] == name);
    }
    for (const char* path :
         {"",      "/",      "/a",        "a/",      "a//b",       ".",     "..",
          "a/./b", "a/../b", "%2e%2e",    "a/%2e/b", "a%2f..%2fb", "..%2f", "%",
          "%zz",   "a%0",    "%00",       "a%0Ab",   "a%0d%0aX:b", "%7f",   "%C2%80",
          "%ff",   "%C0%AF", "%ED%A0%80", "%C3"}) {
        CAPTURE(path);
        for (const char* prefix : {"/v1/values/", "/v1/raw/"}) {
            CHECK(api.status("PUT", std::string(prefix) + path, {}, put_x) == 400);
            CHECK(api.code() == "INVALID");
            const std::string target = std::string(prefix) + path;
            const bool is_folder = target == "/v1/values/" || target == "/v1/values/a/";
            CHECK(api.status("GET", target) == (is_folder ? 200 : 400));
        }
    }
    CHECK(api.status("GET", "/v1/values/" + std::string(512, 'a')) == 404);
    CHECK(api.status("GET", "/v1/values/" + std::string(513, 'a')) == 400);
}

TEST_CASE("router: paths that aren't there") {
    ApiHarness api;
    for (const char* target :
         {"//", "/index.html", "/..", "/v1", "/v1/", "/v1/value/a", "/v1/valuesa", "/V1/values/a",
          "//v1/values/a", "/v1/raw", "/v1/watches", "/livez/", "/v1/cluster/", "/v2/values/a",
          "/v1%2Fvalues/a", "/./v1/values/a", "/metrics/"}) {
        CAPTURE(target);
        CHECK(api.status("GET", target) == 404);
        CHECK(api.code() == "NOT_FOUND");
        CHECK(api.header("Content-Type") == "application/problem+json");
        CHECK(api.header("Cairn-Node") == "1");
    }
}

TEST_CASE("router: a body where none is taken is refused") {
    ApiHarness api;
    const std::vector<std::pair<const char*, const char*>> rows = {
        {"GET", "/v1/values/a"},
        {"HEAD", "/v1/values/a"},
        {"GET", "/v1/raw/a"},
        {"DELETE", "/v1/values/a"},
        {"DELETE", "/v1/raw/a"},
        {"GET", "/v1/values"},
        {"GET", "/v1/watch/a"},
        {"GET", "/v1/events/a"},
        {"GET", "/v1/stream"},
        {"GET", "/v1/cluster"},
        {"GET", "/v1/cluster/backup"},
        {"POST", "/v1/cluster/snapshot"},
        {"DELETE", "/v1/cluster/members/4"},
        {"GET", "/metrics"},
        {"GET", "/livez"},
        {"GET", "/readyz"},
        {"GET", "/openapi.json"},
        {"GET", "/"},
    };
    for (const auto& [method, target] : rows) {
        CAPTURE(method);
        CAPTURE(target);
        CHECK(api.status(method, target, {}, "x") == 400);
        CHECK((method == "HEAD"s || api.detail().find("takes no body") != std::string::npos));
    }
    CHECK(api.status("OPTIONS", "/v1/values/a", {}, "x") == 204);
}

TEST_CASE("router: methods") {
    ApiHarness api;
    api.cluster.ready = true;
    const std::vector<std::tuple<const char*, const char*, const char*>> rows = {
        {"POST", "/v1/raw/a", "GET, HEAD, PUT, DELETE, OPTIONS"},
        {"POST", "/v1/values", "GET, HEAD, DELETE, OPTIONS"},
        {"HEAD", "/v1/watch/a", "GET, OPTIONS"},
        {"POST", "/v1/events/a", "GET, OPTIONS"},
        {"DELETE", "/v1/cluster", "GET, HEAD, OPTIONS"},
        {"POST", "/livez", "GET, HEAD, OPTIONS"},
        {"PUT", "/readyz", "GET, HEAD, OPTIONS"},
    };
    for (const char* method : {"LINK", "get", "TRACE", "GE", "GETS", "other"}) {
        CAPTURE(method);
        CHECK(api.status(method, "/livez") == 501);
        CHECK(api.status(method, "/nothing") == 501);
    }
    for (const auto& [method, target, allow] : rows) {
        CAPTURE(method);
        CAPTURE(target);
        CHECK(api.status(method, target) == 405);
        CHECK((method == "HEAD"s || api.code() == "METHOD_NOT_ALLOWED"));
        CHECK(api.header("Allow") == allow);
        CHECK(api.status("OPTIONS", target) == 204);
        CHECK(api.header("Allow") == allow);
    }
    CHECK(api.status("OPTIONS", "*") == 204);
    CHECK(api.header("Access-Control-Allow-Origin").empty());
    // No header or parameter makes one method another.
    CHECK(api.status("GET", "/v1/values/a", {{"X-HTTP-Method-Override", "DELETE"}}) == 404);
    CHECK(api.status("GET", "/v1/values/a?method=DELETE") == 400);
}

TEST_CASE("router: read parameters reach the node") {
    ApiHarness api;
    api.options.default_timeout_ms = 1234;
    api.send("GET", "/v1/values/a");
    CHECK(api.asked<Get>().query.name == "a");
    CHECK(api.asked<Get>().timeout_ms == 1234);
    CHECK(api.asked<Get>().query.read.consistency == Consistency::linearizable);
    CHECK(api.asked<Get>().query.read.min_index == 0);
    api.send("GET", "/v1/values/a?consistency=local&min_index=17&timeout=1.5s");
    CHECK(api.asked<Get>().query.read.consistency == Consistency::local);
    CHECK(api.asked<Get>().query.read.min_index == 17);
    CHECK(api.asked<Get>().timeout_ms == 1500);
    CHECK(api.header("Cairn-Consistency") == "local");
    api.send("GET", "/v1/values/a?timeout=1ns");
    CHECK(api.asked<Get>().timeout_ms == 1);
    api.send("GET", "/v1/values/a?timeout=60s");
    CHECK(api.asked<Get>().timeout_ms == 60'000);
    api.send("PUT", "/v1/values/a?timeout=2s", {}, put_x);
    CHECK(api.asked<Write>().timeout_ms == 2000);
    api.send("GET", "/v1/values/a");
    CHECK(api.asked<Get>().timeout_ms == 1234);
    CHECK(api.asked<Get>().query.read.consistency == Consistency::linearizable);
    CHECK(api.asked<Get>().query.read.min_index == 0);
}

TEST_CASE("router: a lease can be asked for, and the answer says what it was") {
    ApiHarness api;
    api.put("a", "1");
    for (const std::string target : {"/v1/values/a", "/v1/raw/a", "/v1/values"}) {
        CAPTURE(target);
        const auto consistency_of = [&](const std::string& query) {
            CHECK(api.status("GET", target + query) == 200);
            return api.header("Cairn-Consistency");
        };
        api.has_lease = true;
        api.options.lease_reads = false;
        CHECK(consistency_of("?consistency=lease") == "linearizable");
        api.options.lease_reads = true;
        CHECK(consistency_of("?consistency=lease") == "lease");
        CHECK(consistency_of("") == "linearizable");
        api.has_lease = false;
        CHECK(consistency_of("?consistency=lease") == "linearizable");
    }
}

TEST_CASE("router: a parameter that isn't known or isn't right is refused by name") {
    ApiHarness api;
    const std::vector<std::pair<const char*, const char*>> rows = {
        {"timeout=61s", "timeout"},
        {"timeout=0s", "timeout"},
        {"timeout=5", "timeout"},
        {"consistency=strong", "consistency"},
        {"consistency=", "consistency"},
        {"min_index=-1", "min_index"},
        {"min_index=18446744073709551616", "min_index"},
        {"min_index=0x1", "min_index"},
        {"consistencey=local", "\"consistencey\""},
        {"Timeout=1s", "\"Timeout\""},
        {"ttl=1s", "\"ttl\""},
        {"timeout=1s&timeout=1s", "\"timeout\""},
        {"timeout=%", "two hexadecimal"},
        {"wait=30s", "wait requires after"},
        {"after=42&wait=0s", "wait must be"},
        {"after=42&wait=61s", "wait must be"},
        {"after=-1", "after must be"},
        {"after=x&wait=1s", "after must be"},
        {"after=18446744073709551616", "after must be"},
        {"=1", "without a name"},
    };
    for (const auto& [query, part] : rows) {
        CAPTURE(query);
        CHECK(api.status("GET", "/v1/values/a?"s + query) == 400);
        CHECK(api.code() == "INVALID");
        CHECK(api.detail().find(part) != std::string::npos);
    }
    CHECK(api.status("PUT", "/v1/values/a?lease=b", {}, put_x) == 400);
    CHECK(api.status("PUT", "/v1/values/a?consistency=local", {}, put_x) == 400);
    CHECK(api.status("DELETE", "/v1/raw/a?ttl=30s") == 400);
    CHECK(api.status("GET", "/livez?verbose") == 400);
    CHECK(api.status("GET", "/v1/cluster?x=1") == 400);
    CHECK(api.status("GET", "/v1/values/a", {}, "body") == 400);
}

TEST_CASE("router: failures") {
    ApiHarness api;
    struct Row {
        Failure failure;
        int status;
        const char* code;
        const char* outcome;  // of a write
        const char* retry_after;
    };
    for (const Row& row : {Row{Failure::no_leader, 503, "UNAVAILABLE", "not_applied", "1"},
                           Row{Failure::overloaded, 503, "OVERLOADED", "not_applied", "1"},
                           Row{Failure::dropped, 503, "UNAVAILABLE", "not_applied", "1"},
                           Row{Failure::interrupted, 503, "UNAVAILABLE", "unknown", "1"},
                           Row{Failure::draining, 503, "UNAVAILABLE", "not_applied", "1"},
                           Row{Failure::disk_full, 507, "DISK_FULL", "not_applied", "10"},
                           Row{Failure::unknown, 504, "TIMEOUT", "unknown", ""},
                           Row{Failure::timeout, 504, "TIMEOUT", "not_applied", ""}}) {
        api.failure = row.failure;
        for (const char* method : {"PUT", "DELETE", "POST", "GET", "HEAD"}) {
            const auto body = method == "PUT"s    ? R"({"value":"x"})"
                              : method == "POST"s ? R"({"set":{}})"
                                                  : "";
            CHECK(api.status(method, "/v1/values/a", {{"Content-Type", "application/json"}},
                             body) == row.status);
            CHECK(api.header("Retry-After") == row.retry_after);
            CHECK(api.header("Cairn-Leader") == "2");
            if (method != "HEAD"s) {
                CHECK(api.code() == row.code);
                CHECK(api.json()["leader"] == 2);
                CHECK(api.json().value("outcome", "") == (method != "GET"s ? row.outcome : ""));
            }
        }
    }
    api.failure = Failure::unknown;
    api.send("POST", "/v1/values/a", {{"Content-Type", "application/json"}}, R"({"get":{}})");
    CHECK_FALSE(api.json().contains("outcome"));
    api.node_view.leader = 0;
    api.send("GET", "/v1/values/a");
    CHECK_FALSE(api.json().contains("leader"));
}

TEST_CASE("router: hosts and origins") {
    ApiHarness api;
    const auto send_to = [&](std::string_view host, std::string_view method,
                             std::string_view target, const char* origin = nullptr) {
        api.host = host;
        api.upgrade_websocket = target.find("watch") != std::string_view::npos;
        return api.status(method, target,
                          origin != nullptr ? Headers{{"Origin", origin}} : Headers{},
                          method == "PUT" ? put_x : "");
    };
    for (const char* target :
         {"/v1/values/a", "/livez", "/readyz", "/v1/cluster", "/nothing", "/v1/watch/a"}) {
        CHECK(send_to("evil.example", "GET", target) == 421);
        CHECK(api.code() == "FORBIDDEN");
    }
    CHECK(send_to("cairn.example:80", "GET", "/livez") == 421);
    api.options.allowed_hosts = {"cairn.example"};
    CHECK(send_to("cairn.example:80", "GET", "/livez") == 200);
    CHECK(send_to("[::1]:80", "GET", "/livez") == 200);

    constexpr const char* evil = "http://evil.example";
    for (const char* method : {"PUT", "DELETE", "POST"}) {
        CHECK(send_to("localhost", method, "/v1/values/a", evil) == 403);
        CHECK(api.code() == "FORBIDDEN");
        CHECK(api.json()["outcome"] == "not_applied");
    }
    CHECK(send_to("localhost", "PUT", "/v1/values/a", "null") == 403);
    CHECK(send_to("localhost", "PUT", "/v1/values/a", "http://localhost") == 201);
    CHECK(send_to("localhost", "GET", "/v1/watch/a", evil) == 403);
    CHECK(send_to("localhost", "GET", "/v1/watch/a", "http://localhost") == 101);
    CHECK(send_to("localhost", "GET", "/v1/values/a", evil) == 200);
}

TEST_CASE("router: CORS is off unless an origin is configured, and then for it only") {
    ApiHarness api;
    api.put("a", "1");
    const std::string app = "https://app.example.com";
    const Headers from_app = {{"Origin", app}};
    const Headers preflight = {{"Origin", app}, {"Access-Control-Request-Method", "PUT"}};
    const auto says_nothing = [&] {
        return api.response.head.find("Access-Control-") == std::string::npos;
    };
    for (const char* method : {"GET", "OPTIONS"}) {
        api.send(method, "/v1/values/a", preflight);
        CHECK(says_nothing());
        CHECK(api.header("Vary") == "Origin");
        api.send(method, "/v1/values/a", {});
        CHECK(api.header("Vary").empty());
    }
    api.options.allowed_origins = {app};
    CHECK(api.status("GET", "/v1/values/a", from_app) == 200);
    CHECK(api.header("Access-Control-Allow-Origin") == app);
    CHECK(api.header("Access-Control-Expose-Headers").find("ETag") != std::string::npos);
    CHECK(api.header("Access-Control-Expose-Headers").find("X-Request-Id") != std::string::npos);
    CHECK(api.header("Vary") == "Origin");
    CHECK(api.status("GET", "/v1/values/b", from_app) == 404);
    CHECK(api.header("Access-Control-Allow-Origin") == app);
    CHECK(api.status("PUT", "/v1/values/a", from_app, put_x) == 200);
    CHECK(api.header("Access-Control-Allow-Origin") == app);
    CHECK(api.status("OPTIONS", "/v1/values/a", preflight) == 204);
    CHECK(api.header("Access-Control-Allow-Origin") == app);
    CHECK(api.header("Access-Control-Allow-Methods") == api.header("Allow"));
    CHECK(api.header("Access-Control-Allow-Headers").find("If-Match") != std::string::npos);
    CHECK(api.header("Access-Control-Allow-Headers").find("X-Request-Id") != std::string::npos);
    CHECK(api.status("OPTIONS", "/v1/values/a", from_app) == 204);  // asks before nothing
    CHECK(api.header("Access-Control-Allow-Methods").empty());
    for (const char* other :
         {"https://evil.example.com", "null", "https://app.example.com:444", "*"}) {
        CAPTURE(other);
        for (const char* method : {"GET", "OPTIONS", "PUT"}) {
            api.send(method, "/v1/values/a",
                     {{"Origin", other}, {"Access-Control-Request-Method", "PUT"}}, {});
            CHECK(says_nothing());
            CHECK(api.header("Vary") == "Origin");
        }
    }
    CHECK(api.status("GET", "/v1/values/a") == 200);
    CHECK(says_nothing());
}

bool is_streaming(const ApiHarness& api, StreamKind kind, StreamTransport transport) {
    const auto& open = api.statistics().streams.open[static_cast<std::size_t>(kind)];
    return api.response.is_stream && open[static_cast<std::size_t>(transport)].value() == 1;
}

fsm::Cursor cursor_of(const StreamOpen& open) {
    return open.after.value();
}

TEST_CASE("router: streams") {
    ApiHarness api;
    api.upgrade_websocket = true;
    api.send("GET", "/v1/watch/a%2Fb");
    CHECK(is_streaming(api, StreamKind::watch, StreamTransport::websocket));
    CHECK(api.opened().name == "a/b");
    CHECK_FALSE(api.opened().prefix);
    CHECK_FALSE(api.opened().after);
    api.send("GET", "/v1/events/a/?prefix=true&cursor=42.3");
    CHECK(is_streaming(api, StreamKind::events, StreamTransport::websocket));
    CHECK(api.opened().name == "a/");
    CHECK(api.opened().prefix);
    CHECK(cursor_of(api.opened()) == fsm::Cursor{42, 3});
    for (const char* target :
         {"/v1/watch/?prefix=true", "/v1/watch/a?prefix=true", "/v1/watch/a/.?prefix=true",
          "/v1/watch/..?prefix=true", "/v1/events/a?prefix=false&cursor=7"}) {
        CAPTURE(target);
        CHECK(api.status("GET", target) == 101);
    }
    CHECK_FALSE(api.opened().prefix);
    for (const char* target :
         {"/v1/watch//", "/v1/watch/a//", "/v1/watch/a/?prefix=false", "/v1/watch/../a?prefix=true",
          "/v1/watch/a//?prefix=true", "/v1/watch/%ff?prefix=true", "/v1/watch//?prefix=true",
          "/v1/watch/a?prefix=1", "/v1/watch/a?prefix", "/v1/watch/a?cursor=",
          "/v1/watch/a?cursor=x", "/v1/watch/a?cursor=-1", "/v1/watch/a?cursor=1&cursor=2",
          "/v1/watch/a?curser=1", "/v1/watch/a?consistency=lease"}) {
        CAPTURE(target);
        CHECK(api.status("GET", target) == 400);
        CHECK_FALSE(api.last.has_value());
    }
    // An upgrade asked for where there is no stream is an ordinary request.
    CHECK(api.status("GET", "/v1/values/a") == 404);
}

TEST_CASE("router: a stream's transport follows the request") {
    ApiHarness api;
    api.send("GET", "/v1/watch/a");
    CHECK(is_streaming(api, StreamKind::watch, StreamTransport::lines));
    api.send("GET", "/v1/events/a?cursor=7", {{"Accept", "text/event-stream"}});
    CHECK(is_streaming(api, StreamKind::events, StreamTransport::event_stream));
    CHECK(cursor_of(api.opened()) == fsm::Cursor{7});
    // The newer of the two, whichever is larger.
    CHECK(api.status("GET", "/v1/events/a?cursor=7", {{"last-event-id", "5.1"}}) == 200);
    CHECK(cursor_of(api.opened()) == fsm::Cursor{5, 1});
    for (const char* id : {"", "x", "7 1", "-1"}) {
        CAPTURE(id);
        CHECK(api.status("GET", "/v1/events/a", {{"Last-Event-ID", id}}) == 400);
    }
    api.upgrade_websocket = true;
    api.send("GET", "/v1/watch/a?cursor=7", {{"Last-Event-ID", "x"}});
    CHECK(is_streaming(api, StreamKind::watch, StreamTransport::websocket));
    CHECK(cursor_of(api.opened()) == fsm::Cursor{7});
    const Headers evil = {{"Origin", "http://evil.example"}};
    api.upgrade_websocket = false;
    CHECK(api.status("GET", "/v1/watch/a", evil) == 403);
}

TEST_CASE("router: cluster and health") {
    ApiHarness api;
    api.cluster.node = 1;
    api.cluster.leader = 2;
    CHECK(api.status("GET", "/livez") == 200);
    CHECK(api.json() == Json{{"status", "ok"}});
    CHECK(api.status("GET", "/v1/cluster") == 200);
    CHECK(api.json()["node"] == 1);
    CHECK(api.status("GET", "/readyz") == 503);
    CHECK(api.code() == "UNAVAILABLE");
    CHECK(api.header("Retry-After") == "1");
    CHECK(api.status("OPTIONS", "/readyz") == 503);
    api.cluster.not_ready_reason = "It has no leader.";
    api.send("GET", "/readyz");
    CHECK(api.json()["detail"] == "It has no leader.");
    api.cluster.ready = true;
    CHECK(api.status("GET", "/readyz") == 200);
    CHECK(api.status("HEAD", "/readyz") == 200);
    api.failure = Failure::draining;
    CHECK(api.status("GET", "/readyz") == 503);
    CHECK(api.status("GET", "/livez") == 200);
}

TEST_CASE("router: metrics, and the names of routes and methods") {
    ApiHarness api;
    CHECK(api.status("GET", "/metrics") == 200);
    CHECK(api.header("Content-Type") == metrics_content_type);
    CHECK(api.response.body.ends_with("cairn_ab 2\n"));
    CHECK(api.status("GET", "/metrics?a=1") == 400);
    api.send("DELETE", "/v1/values/a/b?timeout=1s");
    api.send("BREW", "/v1/cluster/members/4");
    api.send("GET", "/nothing");
    std::map<RequestLabels, raft::DurationFigures> requests;
    api.statistics().add_requests_to(requests);
    std::set<std::string> counted;
    for (const auto& [labels, durations] : requests) {
        counted.insert(std::string(labels.method) + " " + std::string(labels.route));
    }
    CHECK(counted == std::set<std::string>{"GET /metrics", "DELETE /v1/values/{name}",
                                           "other /v1/cluster/members/{id}", "GET none"});
}

TEST_CASE("router: body limit") {
    ApiHarness api;
    api.options.max_value_bytes = 1000;
    const std::string largest = std::string(put_x) + std::string(6000 + 65536 - put_x.size(), ' ');
    CHECK(api.status("PUT", "/v1/values/a", {}, largest) == 201);
    CHECK(api.status("PUT", "/v1/values/a", {}, largest + " ") == 413);
    CHECK(api.header("Connection") == "close");
    CHECK(api.code() == "TOO_LARGE");
    CHECK(api.json()["outcome"] == "not_applied");
    CHECK(api.detail().find("71536") != std::string::npos);
}

TEST_CASE("router: one request after another leaves no trace") {
    ApiHarness api;
    api.put("a", "x");
    api.send("GET", "/v1/raw/a", {{"If-Match", "\"9\""}, {"If-None-Match", "\"2\""}});
    CHECK(api.response.status == 412);
    CHECK(api.status("GET", "/v1/values/a") == 200);
    CHECK(api.header("Content-Type") == "application/json");
    CHECK(api.json()["value"] == "x");
    CHECK(api.header("ETag") == "\"2\"");
    api.send("PUT", "/v1/values/a", {}, R"({"value":"y","ttl":"5s","prev_index":2})");
    CHECK(api.response.status == 200);
    CHECK(api.status("PUT", "/v1/values/b", {}, R"({"value":"z"})") == 201);
    CHECK(api.machine.get("b")->deadline_ns == 0);
    CHECK(api.status("GET", "/v1/values/c") == 404);
    CHECK_FALSE(api.json().contains("outcome"));
}

}  // namespace

TEST_CASE("cluster: snapshots and leadership on request") {
    ApiHarness api;
    api.put("a", "x");
    CHECK(api.status("POST", "/v1/cluster/snapshot") == 200);
    CHECK(api.json() == Json{{"index", api.machine.applied_index()}});
    CHECK(api.status("POST", "/v1/cluster/snapshot", {}, "{}") == 400);
    CHECK(api.status("GET", "/v1/cluster/snapshot") == 405);
    const Headers json = {{"Content-Type", "application/json"}};
    CHECK(api.status("POST", "/v1/cluster/leader", json, R"({"id":1})") == 200);
    CHECK(api.json() == Json{{"leader", 1}});
    CHECK(api.status("POST", "/v1/cluster/leader", json, R"({"id":7})") == 404);
    for (const std::string& body :
         {""s, "{}"s, "[]"s, R"({"id":0})"s, R"({"id":-1})"s, R"({"id":"1"})"s,
          R"({"id":1,"x":1})"s, "{"s, R"({"id":1,"id":1})"s, "{\"id\":1}\0x"s}) {
        CAPTURE(body);
        CHECK(api.status("POST", "/v1/cluster/leader", json, body) == 400);
    }
    CHECK(api.status("POST", "/v1/cluster/leader", {{"Content-Type", "text/plain"}},
                     R"({"id":1})") == 415);
    CHECK(api.status("POST", "/v1/cluster/leader",
                     {{"Content-Type", "application/json"}, {"Origin", "http://evil.example"}},
                     R"({"id":1})") == 403);
}

TEST_CASE("router: a page for people") {
    ApiHarness api;
    CHECK(api.status("GET", "/") == 200);
    CHECK(api.header("Content-Type") == "text/html; charset=utf-8");
    CHECK(api.response.body.find("Cairn") != std::string::npos);
    CHECK(api.header("Content-Security-Policy").find("default-src 'none'") == 0);
    CHECK(api.status("HEAD", "/") == 200);
    CHECK(api.status("POST", "/") == 405);
    CHECK(api.header("Allow") == "GET, HEAD, OPTIONS");
    CHECK(api.status("GET", "/?code=1") == 200);  // an issuer redirects here
    CHECK(api.status("GET", "/dashboard/nothing.js") == 404);
    CHECK(api.status("GET", "/dashboard/") == 404);
    CHECK(api.status("GET", "/dashboard") == 404);
}

TEST_CASE("cluster: a backup's head") {
    ApiHarness api;
    api.put("a", "x");
    api.download = {
        .cluster_id = 0xab, .index = 42, .bytes = 1000, .crc = 0x01020304, .piece_count = 2};
    CHECK(api.status("GET", "/v1/cluster/backup") == 200);
    CHECK(api.response.body == std::string(500, 'a') + std::string(500, 'b'));
    CHECK(api.header("Content-Type") == "application/octet-stream");
    CHECK(api.header("Content-Disposition") ==
          "attachment; filename=\"cairn-00000000000000ab-42.backup\"");
    CHECK(api.header("Repr-Digest") == "crc32c=:AQIDBA==:");
    CHECK(api.header("Cairn-Consistency") == "linearizable");
    // It doesn't stick to what is answered next.
    CHECK(api.status("GET", "/v1/values/a") == 200);
    CHECK(api.json()["value"] == "x");

    api.download = {};  // without pieces, so that it is the last thing that the node is asked
    CHECK(api.status("GET", "/v1/cluster/backup?consistency=local&min_index=1&timeout=3s") == 200);
    CHECK(api.asked<CreateBackup>().query.read.consistency == Consistency::local);
    CHECK(api.asked<CreateBackup>().timeout_ms == 3000);
    CHECK(api.status("GET", "/v1/cluster/backup?consistency=lease") == 400);
    CHECK(api.status("GET", "/v1/cluster/backup?x=1") == 400);
    CHECK(api.status("POST", "/v1/cluster/backup") == 405);
    CHECK(api.header("Allow") == "GET, OPTIONS");
    api.failure = Failure::disk_error;
    api.error = "the disk said no";
    CHECK(api.status("GET", "/v1/cluster/backup") == 500);
    CHECK(api.detail().find("the disk said no") != std::string::npos);
    api.failure = Failure::overloaded;
    CHECK(api.status("GET", "/v1/cluster/backup") == 503);
    CHECK(api.code() == "OVERLOADED");
    CHECK(api.header("Retry-After") == "10");
    api.failure = Failure::no_leader;
    CHECK(api.status("GET", "/v1/cluster/backup") == 503);
    CHECK(api.code() == "UNAVAILABLE");
}
