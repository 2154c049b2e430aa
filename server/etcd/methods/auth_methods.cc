// The service Auth: signing in, users and roles.
#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/base/base64.h"
#include "server/etcd/methods/method_support.h"
#include "server/service/sign_in.h"
#include "server/service/user_calls.h"

namespace cairn::server::etcd {
namespace {

// etcd's Go client signs in whenever it resumes a watch. Any error with one of etcd's own texts
// then ends the watch for good, whereas it retries after Unavailable with another text.
Reply sign_in_failure(Call& call, const Problem& problem) {
    if (problem.failure == Failure::draining || problem.failure == Failure::overloaded) {
        return {{GrpcCode::unavailable, "cairn: " + problem.detail}};
    }
    return failure(call, problem);
}

Awaitable<Reply> authenticate(Call& call, const etcdserverpb::AuthenticateRequest& request) {
    call.waiting->on_change = [call] {
        call.context.is_client_gone = call.waiting->is_client_gone;
    };
    call.waiting->notify();
    const SignInWait wait{call.waiting->deadline, call.needs_leader};
    Result<std::string> token =
        co_await sign_in(call.service, call.context, request.name(), request.password(), wait);
    if (!token) {
        co_return sign_in_failure(call, token.error());
    }
    etcdserverpb::AuthenticateResponse response;
    response.set_token(std::move(*token));
    co_return success(call, call.service.view(call.context).revision, response);
}

// ---- changes

struct AuthChange {
    AuthChange(v1::UserCommand::Action action, const std::string& user, const std::string& role) {
        command.set_action(action);
        command.set_user(user);
        command.set_role(role);
    }

    // change_users() refuses a hash that isn't bcrypt's.
    void take_password(const auto& request) {
        password = request.password();
        if (password->empty() &&
            !decode_base64(request.hashedpassword(), *command.mutable_password_hash())) {
            command.set_password_hash("invalid");
        }
    }

    v1::UserCommand command;
    std::optional<std::string> password;
};

AuthChange auth_change_of(const etcdserverpb::AuthEnableRequest& /*request*/) {
    return {v1::UserCommand::ENABLE, "", ""};
}

AuthChange auth_change_of(const etcdserverpb::AuthDisableRequest& /*request*/) {
    return {v1::UserCommand::DISABLE, "", ""};
}

// Without options, a user needs a password.
AuthChange auth_change_of(const etcdserverpb::AuthUserAddRequest& request) {
    AuthChange change(v1::UserCommand::ADD_USER, request.name(), "");
    if (!request.options().no_password() && !request.name().empty()) {
        change.take_password(request);
    }
    return change;
}

AuthChange auth_change_of(const etcdserverpb::AuthUserDeleteRequest& request) {
    return {v1::UserCommand::REMOVE_USER, request.name(), ""};
}

AuthChange auth_change_of(const etcdserverpb::AuthUserChangePasswordRequest& request) {
    AuthChange change(v1::UserCommand::SET_PASSWORD, request.name(), "");
    change.take_password(request);
    return change;
}

AuthChange auth_change_of(const etcdserverpb::AuthUserGrantRoleRequest& request) {
    return {v1::UserCommand::GRANT_ROLE, request.user(), request.role()};
}

AuthChange auth_change_of(const etcdserverpb::AuthUserRevokeRoleRequest& request) {
    return {v1::UserCommand::REVOKE_ROLE, request.name(), request.role()};
}

AuthChange auth_change_of(const etcdserverpb::AuthRoleAddRequest& request) {
    return {v1::UserCommand::ADD_ROLE, "", request.name()};
}

AuthChange auth_change_of(const etcdserverpb::AuthRoleDeleteRequest& request) {
    return {v1::UserCommand::REMOVE_ROLE, "", request.role()};
}

// Copies the fields one by one, because unknown fields must not reach the log.
AuthChange auth_change_of(const etcdserverpb::AuthRoleGrantPermissionRequest& request) {
    AuthChange change(v1::UserCommand::GRANT_PERMISSION, "", request.name());
    if (request.has_perm()) {
        authpb::Permission& permission = *change.command.mutable_permission();
        permission.set_permtype(request.perm().permtype());
        permission.set_key(request.perm().key());
        permission.set_range_end(request.perm().range_end());
    }
    return change;
}

AuthChange auth_change_of(const etcdserverpb::AuthRoleRevokePermissionRequest& request) {
    AuthChange change(v1::UserCommand::REVOKE_PERMISSION, "", request.role());
    change.command.mutable_permission()->set_key(request.key());
    change.command.mutable_permission()->set_range_end(request.range_end());
    return change;
}

// A valid Auth request is small, so larger ones are refused.
Status parse_auth_request(std::string_view bytes, google::protobuf::Message& request) {
    return parse(bytes, Worker::small_request_bytes_max, request);
}

Awaitable<Reply> change_auth(Call& call, Status parsed, AuthChange change) {
    if (parsed.code != GrpcCode::ok) {
        co_return Reply{std::move(parsed)};
    }
    if (const auto problem = co_await confirm_caller(call.service, call.context)) {
        co_return failure(call, *problem);
    }
    const Result<EtcdWritten> written = co_await change_users(
        call.service, call.context, std::move(change.command), std::move(change.password));
    co_return written ? success(call, written->revision, etcdserverpb::AuthChangeResponse())
                      : failure(call, written.error());
}

template <class Request>
Method changing_method(std::string_view grpc_path, std::string_view json_path) {
    const auto serve = [](Call& call, std::string_view bytes) {
        Request request;
        Status parsed = parse_auth_request(bytes, request);
        return change_auth(call, std::move(parsed), auth_change_of(request));
    };
    return unary_method<Request, etcdserverpb::AuthChangeResponse>(grpc_path, json_path, serve,
                                                                   {.is_change = true});
}

// ---- reads

using RenderUsers = Reply (*)(const Call& call, const ReadUsers& read, const fsm::UserTable& users);

Reply auth_success(const Call& call, auto& response) {
    return success(call, call.context.receipt.served->revision, response);
}

Reply render_auth_status(const Call& call, const ReadUsers& /*read*/, const fsm::UserTable& users) {
    etcdserverpb::AuthStatusResponse response;
    response.set_enabled(users.is_enabled());
    response.set_authrevision(std::max<fsm::Index>(users.revision(), 1));
    return auth_success(call, response);
}

Reply render_user(const Call& call, const ReadUsers& read, const fsm::UserTable& users) {
    const fsm::User* const user = users.find_user(read.user);
    if (user == nullptr) {
        return failure(call, refused(fsm::Refusal::user_not_found));
    }
    etcdserverpb::AuthUserGetResponse response;
    response.mutable_roles()->Add(user->roles.begin(), user->roles.end());
    return auth_success(call, response);
}

Reply render_role(const Call& call, const ReadUsers& read, const fsm::UserTable& users) {
    const fsm::Role* const role = users.find_role(read.role);
    if (role == nullptr) {
        return failure(call, refused(fsm::Refusal::role_not_found));
    }
    const std::vector<fsm::RangeGrant> everything{
        {fsm::NameBounds::of_prefix(""), fsm::Access::write}};
    etcdserverpb::AuthRoleGetResponse response;
    for (const fsm::RangeGrant& grant : role->name == fsm::root_name ? everything : role->grants) {
        fsm::encode_grant(grant, *response.add_perm());
    }
    return auth_success(call, response);
}

Reply render_user_names(const Call& call, const ReadUsers& /*read*/, const fsm::UserTable& users) {
    etcdserverpb::AuthUserListResponse response;
    users.for_each_user([&response](const auto& user) { response.add_users(user->name); });
    return auth_success(call, response);
}

Reply render_role_names(const Call& call, const ReadUsers& /*read*/, const fsm::UserTable& users) {
    etcdserverpb::AuthRoleListResponse response;
    users.for_each_role([&response](const auto& role) { response.add_roles(role->name); });
    return auth_success(call, response);
}

// As in etcd 3.7, a client can ask this before it has signed in.
ReadUsers auth_read_of(const etcdserverpb::AuthStatusRequest& /*request*/) {
    return {.who = Claim::Who::anybody};
}

ReadUsers auth_read_of(const etcdserverpb::AuthUserGetRequest& request) {
    return {.who = Claim::Who::token, .user = request.name()};
}

ReadUsers auth_read_of(const etcdserverpb::AuthRoleGetRequest& request) {
    return {.who = Claim::Who::token, .role = request.role()};
}

// The lists are for administrators.
ReadUsers auth_read_of(const google::protobuf::Message& /*request*/) {
    return {};
}

Awaitable<Reply> read_auth(Call& call, Status parsed, ReadUsers read, RenderUsers render) {
    if (parsed.code != GrpcCode::ok) {
        co_return Reply{std::move(parsed)};
    }
    const Result<fsm::SharedTokens> tokens = co_await ask(call, read);
    co_return tokens ? render(call, read, (*tokens)->users()) : failure(call, tokens.error());
}

template <class Request, class Response, RenderUsers render>
Method reading_method(std::string_view grpc_path, std::string_view json_path) {
    const auto serve = [](Call& call, std::string_view bytes) {
        Request request;
        Status parsed = parse_auth_request(bytes, request);
        return read_auth(call, std::move(parsed), auth_read_of(request), render);
    };
    return unary_method<Request, Response>(grpc_path, json_path, serve);
}

}  // namespace

std::vector<Method> auth_methods() {
    using namespace etcdserverpb;  // NOLINT(google-build-using-namespace): every type is from there
    return {
        unary_method<AuthenticateRequest, AuthenticateResponse, authenticate>(
            "/etcdserverpb.Auth/Authenticate", "/auth/authenticate", {.waits = true}),
        changing_method<AuthEnableRequest>("/etcdserverpb.Auth/AuthEnable", "/auth/enable"),
        changing_method<AuthDisableRequest>("/etcdserverpb.Auth/AuthDisable", "/auth/disable"),
        changing_method<AuthUserAddRequest>("/etcdserverpb.Auth/UserAdd", "/auth/user/add"),
        changing_method<AuthUserDeleteRequest>("/etcdserverpb.Auth/UserDelete",
                                               "/auth/user/delete"),
        changing_method<AuthUserChangePasswordRequest>("/etcdserverpb.Auth/UserChangePassword",
                                                       "/auth/user/changepw"),
        changing_method<AuthUserGrantRoleRequest>("/etcdserverpb.Auth/UserGrantRole",
                                                  "/auth/user/grant"),
        changing_method<AuthUserRevokeRoleRequest>("/etcdserverpb.Auth/UserRevokeRole",
                                                   "/auth/user/revoke"),
        changing_method<AuthRoleAddRequest>("/etcdserverpb.Auth/RoleAdd", "/auth/role/add"),
        changing_method<AuthRoleDeleteRequest>("/etcdserverpb.Auth/RoleDelete",
                                               "/auth/role/delete"),
        changing_method<AuthRoleGrantPermissionRequest>("/etcdserverpb.Auth/RoleGrantPermission",
                                                        "/auth/role/grant"),
        changing_method<AuthRoleRevokePermissionRequest>("/etcdserverpb.Auth/RoleRevokePermission",
                                                         "/auth/role/revoke"),
        reading_method<AuthStatusRequest, AuthStatusResponse, render_auth_status>(
            "/etcdserverpb.Auth/AuthStatus", "/auth/status"),
        reading_method<AuthUserGetRequest, AuthUserGetResponse, render_user>(
            "/etcdserverpb.Auth/UserGet", "/auth/user/get"),
        reading_method<AuthUserListRequest, AuthUserListResponse, render_user_names>(
            "/etcdserverpb.Auth/UserList", "/auth/user/list"),
        reading_method<AuthRoleGetRequest, AuthRoleGetResponse, render_role>(
            "/etcdserverpb.Auth/RoleGet", "/auth/role/get"),
        reading_method<AuthRoleListRequest, AuthRoleListResponse, render_role_names>(
            "/etcdserverpb.Auth/RoleList", "/auth/role/list"),
    };
}

}  // namespace cairn::server::etcd
