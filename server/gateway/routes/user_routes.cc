// The routes for signing in, and the lists of issuers and users. The etcd API changes the users.
#include <algorithm>
#include <array>
#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "server/base/clock.h"
#include "server/base/json_members.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"
#include "server/connections/http/json_body.h"
#include "server/gateway/routes/route.h"
#include "server/service/sign_in.h"
#include "server/service/token_json.h"
#include "server/service/user_calls.h"

namespace cairn::server {
namespace {

Awaitable<HttpResponse> redeem_code(ApiRequest& request, const nlohmann::json& json,
                                    SignInWait wait) {
    const auto text = [&json](const char* key) { return json.at(key).get<std::string>(); };
    CodeRequest code{text("issuer"), text("code"), text("code_verifier"), text("redirect_uri"),
                     text("nonce")};
    const Result<NewToken> created =
        co_await sign_in(request.service, request.context, std::move(code), wait);
    if (!created) {
        co_return created.error();
    }
    co_return uncached_response({{"token", created->secret},
                                 {"id", hexadecimal(created->token.id)},
                                 {"name", created->token.name},
                                 {"expire", rfc3339_text(system_clock().utc_ns() + login_ttl_ns)}});
}

Awaitable<HttpResponse> get_issuers(ApiRequest& request) {
    const std::shared_ptr<Issuers>& issuers = request.service.options().issuers;
    auto list = nlohmann::ordered_json::array();
    for (const IssuerInfo& issuer : issuers ? issuers->list() : std::vector<IssuerInfo>()) {
        nlohmann::ordered_json json = {
            {"name", issuer.name}, {"url", issuer.url}, {"audience", issuer.audience}};
        if (!issuer.client_id.empty()) {
            json["client_id"] = issuer.client_id;
            set_unless_default("authorization_endpoint", issuer.authorization_endpoint, json);
            json["scopes"] = issuer.scopes;
        }
        list.push_back(std::move(json));
    }
    co_return uncached_response({{"issuers", std::move(list)}});
}

Awaitable<HttpResponse> post_authenticate(ApiRequest& request) {
    const CheckedJson body = request.has_large_body() ? CheckedJson{.fault = "is too long"}
                                                      : parse_json_body(request.http.body);
    if (!body.fault.empty()) {
        co_return invalid("The body " + body.fault + ".");
    }
    const nlohmann::json& json = body.document;
    const auto has_text = [&json](const char* key) {
        return json.contains(key) && json.at(key).is_string();
    };
    const bool has_code =
        json.size() == 5 &&
        std::ranges::all_of(std::array{"issuer", "code", "code_verifier", "redirect_uri", "nonce"},
                            has_text);
    if (!has_code && (!has_text("name") || !has_text("password") || json.size() != 2)) {
        co_return invalid(R"(The body must be {"name":"alice","password":"…"}, or have "issuer", )"
                          R"("code", "code_verifier", "redirect_uri" and "nonce".)");
    }
    const std::chrono::milliseconds timeout(
        request.context.timeout_ms != 0 ? request.context.timeout_ms : timeout_ms_max);
    const SignInWait wait{std::chrono::steady_clock::now() + timeout};
    if (has_code) {
        co_return co_await redeem_code(request, json, wait);
    }
    const Result<std::string> token =
        co_await sign_in(request.service, request.context, json.at("name").get<std::string>(),
                         json.at("password").get<std::string>(), wait);
    co_return token ? uncached_response({{"token", *token}}) : HttpResponse(token.error());
}

HttpResponse users_response(const fsm::UserTable& table) {
    auto users = nlohmann::ordered_json::array();
    table.for_each_user([&users](const auto& user) {
        users.push_back({{"id", hexadecimal(user->id)},
                         {"name", user->name},
                         {"roles", user->roles},
                         {"has_password", !user->password_hash.empty()}});
    });
    auto roles = nlohmann::ordered_json::array();
    table.for_each_role([&roles](const auto& role) {
        nlohmann::ordered_json grants = grants_json(role->grants);
        if (role->name == fsm::root_name) {
            grants = nlohmann::ordered_json::array({{{"access", "admin"}}});
        }
        roles.push_back({{"name", role->name}, {"grants", std::move(grants)}});
    });
    return uncached_response({{"enabled", table.is_enabled()},
                              {"users", std::move(users)},
                              {"roles", std::move(roles)}});
}

Awaitable<HttpResponse> get_users(ApiRequest& request) {
    const Result<fsm::SharedTokens> tokens = co_await request.call(ReadUsers{});
    if (!tokens) {
        co_return tokens.error();
    }
    const fsm::UserTable& users = (*tokens)->users();
    const auto format = [&users] { return users_response(users); };
    co_return co_await request.service.worker().run(
        users.memory_bytes() > Worker::small_result_bytes_max, format);
}

}  // namespace

std::span<const Route> user_routes() {
    static constexpr Route routes[] = {
        {.path = "/v1/authenticate",
         .methods = "POST",
         .inputs = Input::timeout | Input::json_body,
         .handle = post_authenticate,
         .kind = RouteKind::sign_in,
         .is_public = true,
         .watches_client = true,
         .only_reads = true},
        {"/v1/issuers", "GET", Input::timeout, get_issuers, RouteKind::plain, true},
        {"/v1/users", "GET", Input::timeout, get_users},
    };
    return routes;
}

}  // namespace cairn::server
