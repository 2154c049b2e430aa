// The bodies of all routes. An input is a request line such as "POST /v1/sync", and the body.
//
// Unlike in http_fuzz.cc, the framing always fits, so every change of the bytes reaches a route's
// reader. Each request must get one response, which is no internal error.
#include <algorithm>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "server/connections/gateway_options.h"
#include "server/gateway/routes/router.h"
#include "server/service/service.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/quiet_log.h"
#include "tests/support/local_connection.h"

namespace cairn::fuzz {
namespace {

constexpr std::string_view variable = "0123456789abcdef";  // both a name and an id

std::string line_of(const server::Route& route) {
    return std::string(route.first_method) + ' ' + std::string(route.fixed_path) +
           std::string(route.has_variable() ? variable : "");
}

bool takes_body(const server::Route& route) {
    return (route.inputs & server::Input::body) != 0;
}

}  // namespace

void run_input(std::string_view input) {
    const std::string_view line = input.substr(0, input.find('\n'));
    const auto is_named = [line](const server::Route& route) {
        return takes_body(route) && line_of(route) == line;
    };
    if (line == input || std::ranges::none_of(server::all_routes(), is_named)) {
        return;
    }
    const std::string_view body = input.substr(line.size() + 1);
    const QuietLog log;
    server::MachineNode node;
    server::LocalConnection connection(node, {}, {});
    connection.start_http();
    connection.send(std::string(line) + " HTTP/1.1\r\nHost: localhost\r\nContent-Length: " +
                    std::to_string(body.size()) + "\r\n\r\n" + std::string(body));
    const auto response = connection.take_response(false);
    require(response && response->status != 500, "a route responds without an internal error");
    require(response && (response->body.empty() || nlohmann::json::accept(response->body)),
            "the response is JSON");
    require(connection.disconnect(), "the session ends with its connection");
}

std::vector<std::string> seed_inputs() {
    const std::string value = "/v1/values/" + std::string(variable);
    const std::vector<std::pair<std::string, std::string>> bodies{
        {"PUT " + value, R"({"value":{"a":[1]},"ttl":"1s","create":true,"comment":"c"})"},
        {"PATCH " + value, R"({"add":1,"min":0,"max":"9","ttl":"1s","prev_index":0})"},
        {"POST " + value, R"({"update":{"value":"eA==","prevIndex":"1","ttl":"1s"}})"},
        {"POST /v1/txn", R"({"operations":[{"move":{"from":"a","to":"b"}},)"
                         R"({"check":{"name":"c","index":0}},{"add":{"name":"d","by":1}}]})"},
        {"POST /v1/undo", R"({"indexes":[1,"2-3"],"names":["a"],"skip_conflicts":true})"},
        {"POST /v1/revert", R"({"prefix":"a/","to":"1m","restore_ttls":false,"planned_at":1})"},
        {"POST /v1/copy", R"({"from":"a/","to":"b/","prune":true,"dry_run":true,"limit":1})"},
        {"POST /v1/rename", R"({"from_base64":"YQ==","to":"b","overwrite":true})"},
        {"POST /v1/sync", R"({"prefix":"a/","values":{"b":1,"c":{"value":"x","lease":"a/b"}},)"
                          R"("values_base64":{"ZA==":"y"},"dry_run":true,"steps":true})"},
        {"POST /v1/cluster/forget", R"({"before":"2026-01-02T15:04:05Z"})"},
        {"POST /v1/cluster/leader", R"({"id":1})"},
        {"POST /v1/cluster/members", R"({"id":4,"raft":"[::1]:7084","learner":true})"},
        {"POST /v1/cluster/backup/confirm", R"({"ages_ms":{"0123456789abcdef":1}})"},
        {"POST /v1/stores", R"({"name":"a","max_bytes":1,"replace":false,"dry_run_bytes":1})"},
        {"PATCH /v1/stores/" + std::string(variable), R"({"suspended":true,"max_bytes":null})"},
        {"POST /v1/tokens", R"({"name":"a","grants":[{"access":"admin"}],"ttl":"1h",)"
                            R"("issuer":"i","claims":{"sub":"s"}})"},
        {"PATCH /v1/tokens/" + std::string(variable),
         R"({"grants":[{"access":"write","prefix":"a/","max_bytes":1}],"prev_revision":0})"},
        {"POST /v1/authenticate", R"({"name":"a","password":"b"})"},
        {"POST /ofrep/v1/evaluate/flags", R"({"context":{"targetingKey":"u"}})"},
    };
    std::vector<std::string> seeds;
    for (const server::Route& route : server::all_routes()) {
        const auto found =
            std::ranges::find(bodies, line_of(route), &decltype(bodies)::value_type::first);
        if (takes_body(route)) {
            seeds.push_back(line_of(route) + '\n' + (found == bodies.end() ? "{}" : found->second));
        }
    }
    return seeds;
}

}  // namespace cairn::fuzz
