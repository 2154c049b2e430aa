// Who may do what through the API: every route, operation and stream, by the rights of the token.
#include <set>
#include <string>

#include <doctest/doctest.h>

#include "server/connections/http/credentials.h"
#include "server/gateway/routes/router.h"
#include "tests/unit/server/support/api_harness.h"

namespace {

using namespace cairn;
using namespace cairn::server;

constexpr const char* put_x = R"({"value":"x"})";

// A cluster with an administrator, who can create tokens for others.
struct Guarded {
    Guarded() { admin = create(R"({"name":"root","grants":[{"access":"admin"}]})"); }

    // Returns the value of Authorization.
    std::string create(const std::string& body) {
        api.send("POST", "/v1/tokens", headers(admin), body);
        REQUIRE(api.response.status == 201);
        id = api.json().at("id");
        return "Bearer " + api.json().at("token").get<std::string>();
    }

    static Headers headers(const std::string& authorization) {
        Headers headers{{"Content-Type", "application/json"}, {"Cairn-Prefix", "a/"}};
        if (!authorization.empty()) {
            headers.emplace_back("Authorization", authorization);
        }
        return headers;
    }

    int status(const std::string& authorization, std::string_view method, std::string_view target,
               std::string_view body = {}) {
        return api.status(method, target, headers(authorization), body);
    }

    ApiHarness api;
    std::string admin;
    std::string id;  // of the last token
};

// A path of the route, with a value, token or file in it.
std::string path_of(const Route& route) {
    const std::size_t parameter = route.path.find('{');
    return parameter == std::string_view::npos ? std::string(route.path)
                                               : std::string(route.path.substr(0, parameter)) + "a";
}

TEST_CASE("access: without a token, only what is public answers") {
    Guarded cluster;
    std::set<std::string> open;
    for (const Route& route : all_routes()) {
        CAPTURE(route.path);
        CAPTURE(route.methods);
        const std::string method(route.methods.substr(0, route.methods.find(',')));
        cluster.api.upgrade_websocket = (route.inputs & Input::websocket) != 0;
        for (const std::string& wrong :
             {std::string(), "Bearer " + std::string(40, 'x'), std::string("Bearer"),
              std::string("Basic YTpi"), cluster.admin.substr(0, cluster.admin.size() - 1)}) {
            CAPTURE(wrong);
            const int status = cluster.status(wrong, method, path_of(route));
            if (route.is_public) {
                continue;
            }
            CHECK(status == 401);
            CHECK(cluster.api.code() == "UNAUTHORIZED");
            CHECK(cluster.api.header("WWW-Authenticate") == "Bearer");
        }
        if (route.is_public) {
            open.insert(method + " " + std::string(route.path));
        }
    }
    CHECK(open == std::set<std::string>{"POST /v1/session", "DELETE /v1/session",
                                        "POST /v1/authenticate", "GET /v1/issuers", "GET /livez",
                                        "GET /readyz", "GET /openapi.json", "GET /",
                                        "GET /dashboard/{file}", "GET /cairn.js", "GET *"});
}

// A route that is missing here fails: it must be decided who may use it.
TEST_CASE("access: what each route requires") {
    Guarded cluster;
    const std::string any =
        cluster.create(R"({"name":"x","grants":[{"prefix":"x/","access":"write"}]})");
    const std::string reader =
        cluster.create(R"({"name":"r","grants":[{"prefix":"a","access":"read"}]})");
    const std::string writer =
        cluster.create(R"({"name":"w","grants":[{"prefix":"a","access":"write"}]})");
    enum class Needs { nothing, token, read, write, admin };
    const auto needs = [](const Route& route) {
        const std::string_view path = route.path;
        const bool reads = route.methods.starts_with("GET");
        if (route.is_public) {
            return Needs::nothing;
        }
        if (path == "/v1/cluster" || path.starts_with("/metrics") || path == "/v1/stream" ||
            path == "/v1/whoami" || path == "/v1/changes" ||
            path == "/v1/undo") {  // these two find only what the token may read
            return Needs::token;
        }
        if (path.starts_with("/v1/values") || path.starts_with("/v1/raw") ||
            path.starts_with("/v1/watch") || path.starts_with("/v1/events") || path == "/v1/txn" ||
            path.starts_with("/v1/history")) {
            return reads ? Needs::read : Needs::write;
        }
        if (path == "/v1/sync") {
            return Needs::write;
        }
        // These plans find nothing to write.
        const bool is_plan = path == "/v1/revert" || path == "/v1/copy" || path == "/v1/rename";
        return path.starts_with("/ofrep/") || is_plan ? Needs::read : Needs::admin;
    };
    for (const Route& route : all_routes()) {
        CAPTURE(route.path);
        CAPTURE(route.methods);
        const std::string method(route.methods.substr(0, route.methods.find(',')));
        const std::string body =
            route.path == "/v1/certificates/{name}"                  ? ""
            : method == "PUT"                                        ? put_x
            : route.path == "/v1/stores/{name}" && method == "PATCH" ? R"({"max_bytes":1})"
            : method == "PATCH"                                      ? R"({"ttl":"1s"})"
            : route.path == "/v1/txn"    ? R"({"operations":[{"delete":{"name":"a"}}]})"
            : route.path == "/v1/sync"   ? R"({"prefix":"a/","values":{"synced":"x"}})"
            : route.path == "/v1/undo"   ? R"({"indexes":[1]})"
            : route.path == "/v1/revert" ? R"({"prefix":"a/","to":1})"
            : route.path == "/v1/copy" || route.path == "/v1/rename" ? R"({"from":"a/","to":"ab/"})"
            : method != "POST"                                       ? ""
            : route.path.starts_with("/v1/values")                   ? R"({"set":{"value":"eA=="}})"
            : route.path == "/v1/stores"                             ? R"({"name":"a"})"
            : route.path == "/v1/cluster/leader"                     ? R"({"id":1})"
            : route.path == "/v1/cluster/forget"                     ? R"({"before":1})"
            : route.path.ends_with("/confirm")                       ? R"({"ages_ms":{}})"
            : route.path == "/v1/cluster/members"                    ? R"({"id":9,"raft":"h:1"})"
            : route.path == "/v1/tokens" ? R"({"name":"n","grants":[{"access":"admin"}]})"
                                         : "";
        const std::string path =
            route.path == "/v1/values" || route.path == "/v1/watch" || route.path == "/v1/events"
                ? std::string(route.path) + "?prefix=a"
            : route.path == "/v1/cluster/members/{id}" ? "/v1/cluster/members/9"
            : route.path == "/v1/cluster/history"      ? "/v1/cluster/history?after=1"
            : route.path == "/v1/uploads/{id}"         ? "/v1/uploads/0123456789abcdef"
            : route.path == "/v1/tokens/{id}"          ? "/v1/tokens/0123456789abcdef"
                                                       : path_of(route);
        cluster.api.upgrade_websocket = (route.inputs & Input::websocket) != 0;
        const auto is_refused = [&](const std::string& token) {
            return cluster.status(token, method, path, body) == 403;
        };
        const Needs needed = needs(route);
        CHECK(is_refused(any) == (needed > Needs::token));
        CHECK(is_refused(reader) == (needed > Needs::read));
        CHECK(is_refused(writer) == (needed > Needs::write));
        CHECK_FALSE(is_refused(cluster.admin));
    }
    CHECK(cluster.status(any, "GET", "/v1/changes?prefix=a") == 403);
    CHECK(cluster.status(reader, "GET", "/v1/changes?prefix=a") == 200);
}

TEST_CASE("access: anybody can try to sign in, and only administrators list the users") {
    Guarded cluster;
    const std::string writer =
        cluster.create(R"({"name":"w","grants":[{"prefix":"","access":"write"}]})");
    CHECK(cluster.status("", "GET", "/v1/users") == 401);
    CHECK(cluster.status(writer, "GET", "/v1/users") == 403);
    CHECK(cluster.status(cluster.admin, "GET", "/v1/users") == 200);

    const auto sign_in = [&cluster](const std::string& authorization, const std::string& password) {
        const nlohmann::json body{{"name", "root"}, {"password", password}};
        return cluster.status(authorization, "POST", "/v1/authenticate", body.dump());
    };
    CHECK(sign_in("", "wrong") == 401);
    CHECK(sign_in(cluster.admin, "wrong") == 401);
    const std::string token = writer.substr(writer.find(' ') + 1);
    REQUIRE(sign_in("", token) == 200);
    CHECK(cluster.api.json().at("token") == token);
    CHECK(cluster.api.header("Cache-Control") == "no-store");
}

TEST_CASE("access: rights are for the name as it is stored, however it is written") {
    Guarded cluster;
    const std::string app =
        cluster.create(R"({"name":"app","grants":[{"prefix":"app/","access":"write"}]})");
    CHECK(cluster.status(app, "PUT", "/v1/values/app/a", put_x) == 201);
    CHECK(cluster.status(app, "GET", "/v1/values/a%70p%2Fa") == 200);
    for (const char* path : {"/v1/values/app", "/v1/values/App/a", "/v1/values/apple",
                             "/v1/values/%61pple/a", "/v1/values/app%252Fa"}) {
        CAPTURE(path);
        CHECK(cluster.status(app, "GET", path) == 403);
        CHECK(cluster.status(app, "PUT", path, put_x) == 403);
        CHECK(cluster.status(app, "DELETE", path) == 403);
    }
    CHECK(cluster.status(app, "GET", "/v1/values?prefix=app/") == 200);
    for (const char* list : {"/v1/values", "/v1/values?prefix=a", "/v1/values?prefix=app",
                             "/v1/values?prefix=b/", "/v1/values?prefix=app&after=app/"}) {
        CAPTURE(list);
        CHECK(cluster.status(app, "GET", list) == 403);
    }
}

TEST_CASE("access: the state machine decides about writes, also if the node knows old tokens") {
    Guarded cluster;
    const std::string token =
        cluster.create(R"({"name":"t","grants":[{"prefix":"","access":"write"}]})");
    const std::string id = cluster.id;
    const fsm::SharedTokens old = cluster.api.machine.tokens();
    CHECK(cluster.status(cluster.admin, "DELETE", "/v1/tokens/" + id) == 200);
    CHECK(cluster.status(token, "PUT", "/v1/values/a", put_x) == 401);
    cluster.api.show_tokens(old);
    CHECK(cluster.status(token, "PUT", "/v1/values/a", put_x) == 401);
    CHECK(cluster.api.stored("a") == "(none)");
    CHECK(cluster.api.header("WWW-Authenticate") == "Bearer");
}

TEST_CASE("access: a token may be of a store whose tokens aren't known") {
    Guarded cluster;
    const std::string revoked = cluster.create(R"({"name":"t","grants":[{"access":"admin"}]})");
    CHECK(cluster.status(cluster.admin, "DELETE", "/v1/tokens/" + cluster.id) == 200);
    AccessState access = *cluster.api.node_view.tokens.state();
    const auto shop = std::make_shared<StoreView>();
    shop->id = 7;
    access.stores.push_back(std::make_shared<const VisibleStore>("shop", shop, nullptr));
    cluster.api.node_view.tokens.set(access.cluster_tokens, access.stores);

    const std::string secret(40, 'x');
    for (const Failure failure : {Failure::none, Failure::no_leader, Failure::timeout}) {
        cluster.api.failure = failure;
        CHECK(cluster.status("Bearer " + secret, "GET", "/v1/values/a") == 503);
        CHECK(cluster.status("Bearer " + secret, "POST", "/v1/session") == 503);
        const std::string cookie = std::string(login_cookie) + "=" + secret;
        CHECK(cluster.api.status("POST", "/v1/session", {{"Cookie", cookie}}) == 503);
        CHECK(cluster.api.status("DELETE", "/v1/session", {{"Cookie", cookie}}) == 503);
        CHECK(cluster.status("", "POST", "/v1/session") == 401);
        CHECK(cluster.status(revoked, "GET", "/v1/values/a") == 401);
    }
    CHECK(cluster.api.statistics().wrong_tokens.value() == 3);
}

TEST_CASE("access: nobody is served before the tokens are known") {
    Guarded cluster;
    cluster.api.show_tokens(nullptr);
    CHECK(cluster.status(cluster.admin, "GET", "/v1/values/a") == 503);
    CHECK(cluster.status("", "GET", "/v1/values/a") == 503);
    CHECK(cluster.status("", "GET", "/livez") == 200);
}

}  // namespace
