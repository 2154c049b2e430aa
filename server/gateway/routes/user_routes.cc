// The routes for users: signing in with a password, and the list. The etcd API changes them.
#include <chrono>
#include <string>
#include <utility>

#include <nlohmann/json.hpp>

#include "server/base/printable.h"
#include "server/connections/http/json_body.h"
#include "server/gateway/formats/grant_json.h"
#include "server/gateway/routes/route.h"
#include "server/service/sign_in.h"
#include "server/service/user_calls.h"

namespace cairn::server {
namespace {

Awaitable<HttpResponse> post_authenticate(ApiRequest& request) {
    // The parser's own message could quote the password.
    const nlohmann::json json =
        request.has_large_body() ? nlohmann::json() : parse_json_body(request.http.body).document;
    const auto has_text = [&json](const char* key) {
        return json.contains(key) && json.at(key).is_string();
    };
    if (!has_text("name") || !has_text("password") || json.size() != 2) {
        co_return invalid(R"(The body must be {"name":"alice","password":"…"}.)");
    }
    const std::chrono::milliseconds timeout(
        request.context.timeout_ms != 0 ? request.context.timeout_ms : timeout_ms_max);
    const SignInWait wait{std::chrono::steady_clock::now() + timeout};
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
        {"/v1/users", "GET", Input::timeout, get_users},
    };
    return routes;
}

}  // namespace cairn::server
