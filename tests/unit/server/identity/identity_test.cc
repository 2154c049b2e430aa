// The file of --issuers, the claims of a JWT, and the library that checks signatures.
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

#include "server/identity/accepted_jwts.h"
#include "server/identity/issuer_file.h"
#include "server/identity/jwt.h"
#include "server/identity/key_set.h"
#include "server/identity/shared_issuers.h"

namespace cairn::server {

TEST_CASE("issuers: the file has defaults, and paths start at its folder") {
    const auto issuers = parse_issuer_file(R"(
        [jobs]
        url = "http://[::1]:8080/"
        audience = "prod"
        keys-file = "/keys.json"
        [company]
        url = "https://sso.example.com/realms/acme"
        client-id = "cairn"
        scopes = ["groups"]
        ca = "ca.pem"
    )",
                                           "/etc/cairn");
    REQUIRE(issuers.has_value());
    REQUIRE(issuers->size() == 2);
    CHECK(issuers->front().name == "company");
    CHECK(issuers->front().audience == "cairn");
    CHECK(issuers->front().scopes == std::vector<std::string>{"openid", "groups"});
    CHECK(issuers->front().ca == "/etc/cairn/ca.pem");
    CHECK(issuers->back().keys_file == "/keys.json");
}

TEST_CASE("issuers: an invalid file names its fault") {
    const std::string keys = "url = 'https://a.example'\naudience = 'x'\n";
    const std::pair<std::string, std::string> cases[] = {
        {"[a", "line 1"},
        {keys, "a table for each issuer"},
        {"[cluster]\n" + keys, "reserved"},
        {"['a:b']\n" + keys, "the name must"},
        {"[a]\n" + keys + "[b]\n" + keys, "the same url"},
        {"[a]\n" + keys + "client_id = 'x'", "use client-id"},
        {"[a]\n" + keys + "ca = 1", "ca must be a string"},
        {"[a]\n" + keys + "scopes = 'email'", "a list of words"},
        {"[a]\n" + keys + "client-secret-file = 's'", "need client-id"},
        {"[a]\n" + keys + "keys-url = 'http://a.example'", "only for loopback"},
        {"[a]\n" + keys + "keys-url = 'https://u:p@a.example'", "no user name"},
        {"[a]\n" + keys + "keys-url = 'https://a.example'\nkeys-file = 'k'", "only one of"},
        {"[a]\naudience = 'x'", "url is required"},
        {"[a]\nurl = 'https://a.example'", "set audience"},
    };
    for (const auto& one : cases) {
        CAPTURE(one.first);
        const auto issuers = parse_issuer_file(one.first, "");
        REQUIRE(!issuers);
        CHECK(issuers.error().text.find(one.second) != std::string::npos);
    }
}

TEST_CASE("issuers: claims become names and texts") {
    const auto claims = flatten_claims(nlohmann::json::parse(R"({
        "n": 7, "on": true, "none": null, "groups": ["a", 2, ["b"], {"c": "d"}],
        "k.io": {"a/b": {"~": "x"}}, "/k.io/pod": "forged", "email": "ana@example.com"})"));
    REQUIRE(claims.has_value());
    CHECK(*claims == fsm::Claims{{"n", "7"},
                                 {"on", "true"},
                                 {"groups", "a"},
                                 {"groups", "2"},
                                 {"/k.io/a~1b/~0", "x"},
                                 {"/~1k.io~1pod", "forged"}});
}

TEST_CASE("issuers: an email counts only if it is verified") {
    const auto counts = [](const nlohmann::json& verified) {
        return flatten_claims({{"email", "a"}, {"email_verified", verified}})
            ->contains({"email", "a"});
    };
    CHECK(counts(true));
    CHECK(counts("true"));
    CHECK(!counts(false));
    CHECK(!counts(1));
}

TEST_CASE("issuers: flat claims are bounded") {
    CHECK(!flatten_claims({{std::string(5000, 'n'), std::vector<int>(2000, 1)}}));
    nlohmann::json nested = 1;
    for (int depth = 0; depth < 20; ++depth) {
        nested = {{"a", nested}};
    }
    CHECK(!flatten_claims(nested));
}

TEST_CASE("issuers: the cache keeps the newest JWTs, however many have passed through it") {
    const auto key = std::make_shared<int>();
    const auto jwt =
        std::make_shared<VerifiedJwt>(VerifiedJwt{.expires_utc_ns = INT64_MAX, .key = key});
    const auto text_of = [](int number) {
        return std::string(10'000, 'x') + std::to_string(number);
    };
    AcceptedJwts accepted;
    for (int number = 0; number < 5000; ++number) {
        accepted.add(text_of(number), jwt, 0);
    }
    CHECK(accepted.find(text_of(0), 0) == nullptr);
    CHECK(accepted.find(text_of(4000), 0) == jwt);
}

TEST_CASE("issuers: at a shared issuer, a claim must identify the owner") {
    const std::string github = "https://token.actions.githubusercontent.com";
    CHECK(missing_owner_claim(github, {{"repository", "acme/app"}, {"", "1"}}));
    CHECK(!missing_owner_claim(github, {{"repository_id", "1"}}));
    CHECK(missing_owner_claim("https://gitlab.com/", {{"sub", "x"}}));
    CHECK(!missing_owner_claim("https://accounts.google.com", {{"hd", "example.com"}}));
    CHECK(!missing_owner_claim("https://gitlab.example.com", {{"ref", "main"}}));
}

// PyJWT made these keys and JWTs.
TEST_CASE("issuers: usable keys check signatures, and keep their objects") {
    const std::string set =
        R"({"keys":[{"kty":"RSA","e":"AQAB","n":"qHroK9LiCZY4j8zWpbmK-BnJEIO0dMcIuE8blOjugI)"
        R"(nXG7gMcxQINGn6FjFgFmQ4Hm8FdyDDefSVhrAEItEV7i5nHPbHD4dTG2jn5ENPz33dbRNbZjX5b5OUo3)"
        R"(sMX3uBmbK5p35T0tgi-JsENv_zgm8culbzkGUB210e5VQTjDcIhZgXzaxYHgR6tJxIt4MvIQk-EN8aVz)"
        R"(cRR90vwvNo7A8UtZwCoECCdwo_8e2zZhqndZD_kmoIbJKYRgIdk37ygw5YleV5e8SmR1VDYFd9f5ltS3)"
        R"(s4DaEUNLbBj3gEUBBLMiSI27ZF_h3BjEkOr-U0lrwnyU8mifrIjD_RNrfsaQ"},{"kty":"EC","crv")"
        R"(:"P-256","x":"tT2kv2v21vDL0-0IBswPbMGtOCT-3EV6Qy_JBUbVhpk","y":"fX6_GHzBxbPoqcYY)"
        R"(N1xhvub1bgUH5sbndvxw1VlVg5M"},{"kty":"oct","k":"AAAA"},{"kty":"RSA","e":"AQAB",")"
        R"(n":"AQAB"},{"kty":"EC","crv":"P-1","x":"AQAB","y":"AQAB"}]})";
    const std::string jwts[] = {
        "eyJhbGciOiJSUzI1NiIsInR5cCI6IkpXVCJ9.eyJzdWIiOiJhIn0.WkfQf9_EXOZshC9Jerswf5mlSGO"
        "g-Ley9WpaXVxS0H4TINFqaCS_ZYEvEXtteB1-eCTCW6ghFlP9ycO2l9KeK9bQvpJU1WNldD9si6kaSu3"
        "YX8LjUYzQ9XnDE6mtlNN6U2yMQKWppGYBdKOe0fIvTmjl0jNSkxjw4yROI9grMfHtd5QUDKu0jhvbOrG"
        "myEs1qX4Kz9GcbrDjmGZgVgXVe7MCELs1fwnlFBC0NJlGcV3o65C2EJ_FgbCxm6-4YlFnqRLr5oBFvFp"
        "9fqJ7gM0ZAVVnXkmWjLkogMbPpko19b-6absYv-uYMQnN4PSdtqxUMSN4bw5uQfQSGzwvEmNXAA",
        "eyJhbGciOiJQUzI1NiIsInR5cCI6IkpXVCJ9.eyJzdWIiOiJhIn0.K1yAl3A6pS49JTQLzB7vvWHCIoa"
        "HoyQNAKjfdI08kkUbH886EFVHpzUYT3tZ2XwZCgDWD_gWgu9RcBhJCuko9Jysfu3khPIazyBwrH8V97e"
        "NIZbrjOs_ci3vzIjQfFktmD3BNAZizjdjFvljDc58LrtVTvMTvs0WDrYnhRgMWFQhYnxuLz3O0cjgUUf"
        "cI5qPPXmzD_4c-YGHAI4MBQ0mzOhxge1oqDxHIcB-wxjiwfrN2wCntGh0F0rUb0_wgZNSVPjnKVbihgq"
        "AuVHyWNwdV0d91BMYNTMo1JPIaBD784DI7XDDAB4zEWhL-2myCW94cIiGot0PrgLhlgALEY4Z7A",
        "eyJhbGciOiJFUzI1NiIsInR5cCI6IkpXVCJ9.eyJzdWIiOiJhIn0.bCG5NRFGdvxOad6i9hb701_CQ26"
        "EleB9TQ9eEaH8Su8EVjw51wK2n1bvRFrRg-rDXrvW72lV92ljtZ3z95k_kg"};
    const Expected<SigningKeys> keys = parse_key_set(set, {});
    REQUIRE(keys.has_value());
    REQUIRE(keys->size() == 2);
    CHECK(*parse_key_set(set, *keys) == *keys);
    for (std::string text : jwts) {
        const Expected<ParsedJwt> parsed = parse_jwt(text);
        REQUIRE(parsed.has_value());
        REQUIRE(keys->front()->fits(*parsed) != keys->back()->fits(*parsed));
        const SigningKey& key = keys->front()->fits(*parsed) ? *keys->front() : *keys->back();
        CHECK(key.has_signed(text, parsed->algorithm));
        ++text[text.find('.') + 1];
        CHECK(!key.has_signed(text, parsed->algorithm));
    }
}

}  // namespace cairn::server
