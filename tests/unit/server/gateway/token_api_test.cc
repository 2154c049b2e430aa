#include <string>

#include <doctest/doctest.h>

#include "server/base/token_text.h"
#include "tests/unit/server/support/api_harness.h"

namespace {

using namespace cairn;
using namespace cairn::server;
using Json = nlohmann::json;

constexpr const char* root = R"({"name":"root","grants":[{"access":"admin"}]})";

struct Tokens {
    int send(std::string_view method, std::string_view target, std::string_view body = {},
             const Headers& more = {}) {
        Headers headers = more;
        headers.emplace_back("Content-Type", "application/json");
        if (!authorization.empty()) {
            headers.emplace_back("Authorization", authorization);
        }
        return api.status(method, target, headers, body);
    }

    void sign_in_as_root() {
        REQUIRE(send("POST", "/v1/tokens", root) == 201);
        authorization = "Bearer " + api.json().at("token").get<std::string>();
        id = api.json().at("id");
    }

    ApiHarness api;
    std::string authorization;
    std::string id;
};

TEST_CASE("tokens: the first one is an administrator's, and turns authentication on") {
    Tokens tokens;
    CHECK(tokens.send("PUT", "/v1/values/a", R"({"value":"x"})") == 201);
    CHECK(tokens.send("POST", "/v1/tokens",
                      R"({"name":"x","grants":[{"prefix":"","access":"read"}]})") == 409);
    CHECK(tokens.send("POST", "/v1/tokens",
                      R"({"name":"x","grants":[{"access":"admin"}],"ttl":"1h"})") == 409);
    CHECK(tokens.api.machine.tokens()->empty());
    tokens.sign_in_as_root();
    CHECK(tokens.send("GET", "/v1/values/a") == 200);
    tokens.authorization.clear();
    CHECK(tokens.send("GET", "/v1/values/a") == 401);
}

TEST_CASE("tokens: what a list shows, and that it has no secrets") {
    Tokens tokens;
    tokens.sign_in_as_root();
    REQUIRE(tokens.send("POST", "/v1/tokens",
                        R"({"name":"ci","grants":[{"prefix":"app/","access":"write"},
                            {"prefix":"flags/","access":"read"}],"ttl":"90d"})") == 201);
    const Json created = tokens.api.json();
    const std::string secret = created["token"];
    CHECK(is_token_text(secret));
    REQUIRE(tokens.send("GET", "/v1/tokens") == 200);
    const std::string& body = tokens.api.response.body;
    CHECK(body.find(secret) == std::string::npos);
    CHECK(body.find("hash") == std::string::npos);
    const Json entries = tokens.api.json()["tokens"];
    REQUIRE(entries.size() == 2);
    for (const Json& token : entries) {
        if (token["id"] == created["id"]) {
            CHECK(token["name"] == "ci");
            CHECK(token["grants"] == created["grants"]);
            CHECK(token["grants"][0] == Json{{"prefix", "app/"}, {"access", "write"}});
            CHECK(token.contains("expire"));
        }
    }
}

TEST_CASE("tokens: bad requests say what is wrong") {
    Tokens tokens;
    tokens.sign_in_as_root();
    for (const char* body :
         {"", "[]", "{}", R"({"name":"a"})", R"({"grants":[{"access":"read"}]})",
          R"({"name":"","grants":[{"access":"admin"}]})", R"({"name":"a","grants":[]})",
          R"({"name":"a","grants":[{"access":"all"}]})",
          R"({"name":"a","grants":[{"access":"read"}]})",
          R"({"name":"a","grants":[{"prefix":"x"}]})",
          R"({"name":"a","grants":[{"access":"admin","prefix":"x"}]})",
          R"({"name":"a","grants":[{"access":"read","prefix":7}]})",
          R"({"name":"a","grants":[{"access":"admin"}],"ttl":"soon"})",
          R"({"name":"a","grants":[{"access":"admin"}],"ttl":7})",
          R"({"name":"a","grants":[{"access":"admin"}],"token":"mine"})",
          R"({"name":"a\n","grants":[{"access":"admin"}]})"}) {
        CAPTURE(body);
        CHECK(tokens.send("POST", "/v1/tokens", body) == 400);
        CHECK(tokens.api.detail().size() > 10);
    }
    for (const char* id : {"", "1", "0123456789ABCDEF", "0123456789abcdeg", "0123456789abcdef0"}) {
        CHECK(tokens.send("DELETE", "/v1/tokens/" + std::string(id)) == 400);
    }
    CHECK(tokens.send("DELETE", "/v1/tokens/0123456789abcdef") == 404);
    CHECK(tokens.send("DELETE", "/v1/tokens/" + tokens.id) == 409);  // the last administrator
}

TEST_CASE("sessions: two clusters on one host leave each other's cookie alone") {
    Tokens first;
    Tokens second;
    const auto sign_in = [](Tokens& cluster, const std::string& cookies) {
        REQUIRE(cluster.send("POST", "/v1/session", {}, {{"Cookie", cookies}}) == 201);
        const std::string header = cluster.api.header("Set-Cookie");
        return header.substr(0, header.find(';'));
    };
    first.sign_in_as_root();
    second.sign_in_as_root();
    const std::string of_first = sign_in(first, "a=b");
    const std::string of_second = sign_in(second, of_first);
    CHECK(of_first.starts_with("cairn_login="));
    CHECK(of_second.starts_with("cairn_login_8080="));
    const std::string surplus = sign_in(second, of_first);

    const std::string all = of_first + "; " + of_second + "; " + surplus;
    first.authorization = second.authorization = "";
    CHECK(second.send("POST", "/v1/session", {}, {{"Cookie", all}}) == 201);
    CHECK(second.send("DELETE", "/v1/session", {}, {{"Cookie", all}}) == 204);
    CHECK(second.api.header("Set-Cookie").starts_with("cairn_login_8080=;"));
    CHECK(second.send("POST", "/v1/session", {}, {{"Cookie", all}}) == 401);
    CHECK(first.send("POST", "/v1/session", {}, {{"Cookie", all}}) == 201);
}

TEST_CASE("sessions: a cookie that can only renew them, and only for this node's page") {
    Tokens tokens;
    CHECK(tokens.send("POST", "/v1/session") == 409);  // nothing to sign in to
    tokens.sign_in_as_root();
    const Headers own{{"Origin", "http://localhost:8080"}};
    const Headers other{{"Origin", "http://evil.example"}};
    CHECK(tokens.send("POST", "/v1/session", {}, other) == 403);
    REQUIRE(tokens.send("POST", "/v1/session", {}, own) == 201);
    const std::string session = tokens.api.json()["token"];
    std::string cookie = tokens.api.header("Set-Cookie");
    for (const char* part : {"HttpOnly", "SameSite=Strict", "Path=/v1/session"}) {
        CHECK(cookie.find(part) != std::string::npos);
    }
    cookie.resize(cookie.find(';'));

    tokens.authorization = "Bearer " + session;
    CHECK(tokens.send("GET", "/v1/values/a") == 404);
    tokens.authorization.clear();
    const Headers with_cookie{{"Origin", "http://localhost:8080"}, {"Cookie", cookie}};
    CHECK(tokens.send("GET", "/v1/values/a", {}, with_cookie) == 401);
    tokens.authorization = "Bearer " + cookie.substr(cookie.find('=') + 1);
    CHECK(tokens.send("GET", "/v1/values/a") == 401);
    tokens.authorization.clear();
    const Headers from_elsewhere{{"Origin", "http://evil.example"}, {"Cookie", cookie}};
    CHECK(tokens.send("POST", "/v1/session", {}, from_elsewhere) == 403);
    CHECK(tokens.send("DELETE", "/v1/session", {}, from_elsewhere) == 403);
    REQUIRE(tokens.send("POST", "/v1/session", {}, with_cookie) == 201);
    const std::string renewed = tokens.api.json()["token"];
    CHECK(renewed != session);
    CHECK(tokens.api.header("Set-Cookie").empty());

    CHECK(tokens.send("DELETE", "/v1/session", {}, with_cookie) == 204);
    CHECK(tokens.api.header("Set-Cookie").find("Max-Age=0") != std::string::npos);
    CHECK(tokens.send("POST", "/v1/session", {}, with_cookie) == 401);
    for (const std::string& ended : {session, renewed}) {
        tokens.authorization = "Bearer " + ended;
        CHECK(tokens.send("GET", "/v1/values/a") == 401);
    }
}

}  // namespace
