// The routes for access tokens, the names of certificates, and the dashboard's sessions.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "raft/disk/file_system.h"
#include "server/base/byte_size.h"
#include "server/base/clock.h"
#include "server/base/duration.h"
#include "server/base/json_members.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"
#include "server/connections/http/credentials.h"
#include "server/connections/http/json_body.h"
#include "server/connections/http/json_errors.h"
#include "server/gateway/routes/route.h"
#include "server/service/certificate_calls.h"
#include "server/service/cluster_calls.h"
#include "server/service/token_calls.h"
#include "server/service/token_json.h"

namespace cairn::server {
namespace {

using Json = nlohmann::ordered_json;
using fsm::Access;

// Twice what a token with the most grants needs.
constexpr std::size_t token_json_values_max =
    2 * (7 + 4 * fsm::token_grants_max + fsm::token_claims_max);

// Uses the cluster's time of day, as the list of tokens does, unless no leader was known.
std::string new_token_expiry(const ApiRequest& request, std::int64_t ttl_ns) {
    const std::int64_t now_ns = request.context.receipt.served.value_or(Served()).now_utc_ns;
    return rfc3339_text((now_ns != 0 ? now_ns : system_clock().utc_ns()) + ttl_ns);
}

// ---- tokens

Result<void> take_max_bytes(const nlohmann::json& json, fsm::Grant& grant) {
    if (grant.access != Access::write) {
        return invalid("Only a grant with \"access\":\"write\" can have \"max_bytes\".");
    }
    grant.max_bytes = json.is_number_unsigned() ? json.get<std::uint64_t>() : 0;
    if (grant.max_bytes == 0 || grant.max_bytes > byte_size_max) {
        return invalid(fmt::format(
            "\"max_bytes\" must be a whole number from 1 to {}; leave it out for no limit.",
            byte_size_max));
    }
    return {};
}

Result<void> take_grant(nlohmann::json& json, fsm::Token& token) {
    const char* const rule =
        "Each grant must be {\"prefix\":\"app/\",\"access\":\"read\"}, with access read or write, "
        "{\"access\":\"backup\"}, {\"access\":\"backup_all_stores\"} or {\"access\":\"admin\"}. A "
        "write grant can also have "
        "\"max_bytes\". A prefix that isn't UTF-8 is \"prefix_base64\".";
    if (!json.is_object() || !json.contains("access") || !json["access"].is_string()) {
        return invalid(rule);
    }
    const auto* const access =
        std::ranges::find(access_names, json["access"].get_ref<const std::string&>());
    if (access == access_names.end() || *access == "write_only") {  // only roles grant write_only
        return invalid(rule);
    }
    fsm::Grant grant{{}, static_cast<Access>(access - access_names.begin() + 1)};
    const bool has_prefix = fsm::takes_prefix(grant.access);
    if (json.size() - json.count("max_bytes") != (has_prefix ? 2 : 1)) {
        return invalid(rule);
    }
    if (json.contains("max_bytes")) {
        RAFT_RETURN_IF_FAILED(take_max_bytes(json["max_bytes"], grant));
    }
    if (has_prefix) {
        std::optional<std::string> prefix = take_bytes_member(json, "prefix");
        if (!prefix) {
            return invalid(find_base64_error(json, "prefix").value_or(rule));
        }
        grant.prefix = std::move(*prefix);
    }
    token.grants.push_back(std::move(grant));
    return {};
}

Result<void> take_binding(const nlohmann::json& issuer, const nlohmann::json& claims,
                          fsm::Token& token) {
    const auto is_scalar = [](const nlohmann::json& value) {
        return value.is_string() || value.is_number_integer() || value.is_boolean();
    };
    // NOLINTNEXTLINE(readability-container-size-empty): empty() is false for every JSON string
    if (!issuer.is_string() || issuer == "" || !claims.is_object() || claims.contains("") ||
        !std::all_of(claims.begin(), claims.end(), is_scalar)) {
        return invalid(
            R"(A token for an outside identity needs both "issuer" and "claims", as in )"
            R"("issuer":"company","claims":{"groups":"ops"}. Each claim has one value.)");
    }
    token.issuer = issuer.get<std::string>();
    for (const auto& [name, value] : claims.items()) {
        // A pointer to a claim at the top is its name; see fsm::Claim.
        const bool is_at_top =
            name.starts_with('/') && name.find_first_of("/~", 1) == std::string::npos;
        token.claims.emplace(name.substr(is_at_top ? 1 : 0),
                             value.is_string() ? value.get<std::string>() : value.dump());
    }
    return {};
}

Result<fsm::TokenId> parse_token_id(const ApiRequest& request) {
    const fsm::TokenId id = hexadecimal_id_of(request.name);
    return hexadecimal(id) == request.name
               ? Result<fsm::TokenId>(id)
               : invalid("The path must end with a token's id, 16 hexadecimal digits.");
}

Result<void> take_update_member(const std::string& key, nlohmann::json& value,
                                v1::TokenUpdate& update) {
    if (key == "grants" && value.is_array() && !value.empty()) {
        fsm::Token token;
        for (nlohmann::json& grant : value) {
            RAFT_RETURN_IF_FAILED(take_grant(grant, token));
            fsm::encode_token_grant(token.grants.back(), *update.add_grants());
        }
    } else if (key == "max_bytes") {
        fsm::Grant grant{.access = Access::write};
        RAFT_RETURN_IF_FAILED(value.is_null() ? Result<void>() : take_max_bytes(value, grant));
        update.set_max_bytes(grant.max_bytes);
    } else if (key == "ttl") {
        const Result<std::int64_t> ttl_ns =
            value.is_null() ? Result<std::int64_t>(0) : parse_ttl_member(value);
        RAFT_RETURN_IF_FAILED(ttl_ns);
        update.set_ttl_ns(*ttl_ns);
    } else if (key == "prev_revision" && value.is_number_unsigned()) {
        update.set_prev_revision(value.get<std::uint64_t>());
    } else {
        return check_member(key, {"grants", "max_bytes", "ttl", "prev_revision"})
            .value_or(invalid(R"("grants" must be a list of at least one grant, )"
                              R"(and "prev_revision" a whole number.)"));
    }
    return {};
}

Result<UpdateToken> parse_token_update(const ApiRequest& request) {
    const Result<fsm::TokenId> token_id = parse_token_id(request);
    RAFT_RETURN_IF_FAILED(token_id);
    auto [json, fault, id] = parse_json_body(request.http.body, token_json_values_max);
    if (!fault.empty()) {
        return invalid("The body " + fault + ".");
    }
    if (!json.is_object() || json.size() == json.count("prev_revision")) {
        return invalid(R"(The body must have "grants", "max_bytes" or "ttl".)");
    }
    UpdateToken call;
    call.update.set_id(*token_id);
    for (const auto& [key, value] : json.items()) {
        RAFT_RETURN_IF_FAILED(take_update_member(key, value, call.update));
    }
    return call;
}

Result<CreateToken> parse_new_token(const ApiRequest& request) {
    auto [json, fault, id] = parse_json_body(request.http.body, token_json_values_max);
    if (!fault.empty()) {
        return invalid("The body " + fault + ".");
    }
    erase_nulls(json, {"ttl", "certificate", "issuer", "claims"});
    const bool has_both = json.is_object() && json.contains("name") && json["name"].is_string() &&
                          json.contains("grants") && json["grants"].is_array();
    if (!has_both) {
        return invalid(
            "The body must be "
            "{\"name\":\"ci\",\"grants\":[{\"prefix\":\"app/\",\"access\":\"write\"}]}, "
            "with an optional \"ttl\", and a \"certificate\" or an \"issuer\" with \"claims\".");
    }
    for (const auto& [key, value] : json.items()) {
        if (auto problem =
                check_member(key, {"name", "grants", "ttl", "certificate", "issuer", "claims"})) {
            return *std::move(problem);
        }
    }
    CreateToken call;
    fsm::Token& token = call.wanted.token;
    token.name = json["name"].get<std::string>();
    for (nlohmann::json& grant : json["grants"]) {
        RAFT_RETURN_IF_FAILED(take_grant(grant, token));
    }
    if (json.contains("issuer") || json.contains("claims")) {
        RAFT_RETURN_IF_FAILED(take_binding(json["issuer"], json["claims"], token));
    }
    if (json.contains("certificate")) {
        token.certificate =
            json["certificate"].is_string() ? json["certificate"].get<std::string>() : "";
        if (token.certificate.empty() ||
            token.certificate.size() > fsm::token_certificate_bytes_max) {
            return invalid(fmt::format(
                "\"certificate\" must be the common name of a client certificate, 1 to {} bytes.",
                fsm::token_certificate_bytes_max));
        }
    }
    if (json.contains("ttl")) {
        const Result<std::int64_t> ttl_ns = parse_ttl_member(json["ttl"]);
        if (!ttl_ns) {
            return ttl_ns.error();
        }
        token.deadline_ns = *ttl_ns;
    }
    return call;
}

HttpResponse new_token_response(const ApiRequest& request, const NewToken& created) {
    const fsm::Token& token = created.token;
    Json json = {{"id", hexadecimal(token.id)}};
    set_unless_default("token", created.secret, json);
    add_rights_json(token, json);
    if (token.deadline_ns != 0) {
        json["expire"] = new_token_expiry(request, token.deadline_ns);
    }
    return uncached_response(json, success_status(created));
}

Json token_json(const fsm::Token& token, std::int64_t utc_offset_ns) {
    Json json = {{"id", hexadecimal(token.id)}};
    add_rights_json(token, json);
    json["index"] = token.index;
    set_unless_default("revision", token.revision, json);
    set_unless_default("signed_in", token.kind == fsm::Token::Kind::identity && token.index != 0,
                       json);
    if (token.deadline_ns != 0) {
        json["expire"] = rfc3339_text(token.deadline_ns + utc_offset_ns);
    }
    return json;
}

HttpResponse updated_token_response(const ApiRequest& /*request*/, const fsm::Token& token) {
    return uncached_response(token_json(token, 0));  // its deadline is in UTC
}

HttpResponse tokens_response(const fsm::TokenTable& tokens, std::int64_t utc_offset_ns) {
    Json list = Json::array();
    for (const fsm::Token* token : tokens.tokens()) {
        if (token->kind == fsm::Token::Kind::token || token->kind == fsm::Token::Kind::identity) {
            list.push_back(token_json(*token, utc_offset_ns));
        }
    }
    return uncached_response({{"tokens", std::move(list)}});
}

Awaitable<HttpResponse> get_tokens(ApiRequest& request) {
    const Result<fsm::SharedTokens> tokens = co_await request.call(ListTokens{});
    if (!tokens) {
        co_return tokens.error();
    }
    constexpr std::size_t few_tokens_max = 200;  // about a millisecond
    const auto format = [&] { return tokens_response(**tokens, request.utc_offset_ns()); };
    co_return co_await request.service.worker().run((*tokens)->size() > few_tokens_max, format);
}

Awaitable<HttpResponse> delete_token(ApiRequest& request) {
    const Result<fsm::TokenId> id = parse_token_id(request);
    if (!id) {
        co_return id.error();
    }
    const Result<fsm::Token> revoked = co_await request.call(RevokeToken{*id});
    if (!revoked) {
        co_return revoked.error();
    }
    co_return uncached_response({{"id", request.name}});
}

Awaitable<HttpResponse> get_whoami(ApiRequest& request) {
    const Caller& caller = request.context.caller;
    const fsm::StoreId home = caller.is_tenant() ? caller.store_id() : fsm::default_store_id;
    const Result<ClusterStatus> status = co_await request.call(GetHomeStatus{home});
    if (!status) {
        co_return status.error();
    }
    Json json = {{"cluster_id", hexadecimal(status->cluster_id)}};
    set_unless_default("cluster_name", request.options.cluster_name, json);
    json["store"] = caller.store().name;
    if (const fsm::Token* const token = caller.owner()) {
        json["token"] = token_json(*token, request.utc_offset_ns());
        json["token"]["store"] = caller.home_of(*token).name;
        json["by"] = caller.author();
    }
    if (const VerifiedJwt* const jwt = caller.jwt()) {
        json["token"]["expire"] = rfc3339_text(jwt->expires_utc_ns);
    }
    co_return uncached_response(json);
}

// ---- certificates

HttpResponse certificates_response(const AccessState& access) {
    using Owner = CertificateName::Owner;
    const CertificateOwners owners = certificate_owners(access);
    Json list = Json::array();
    for (const CertificateName& each : owners.names) {
        Json json = {{"name", each.name},
                     {"owner", each.owner == Owner::token  ? "token"
                               : each.owner == Owner::user ? "user"
                                                           : "nobody"}};
        set_unless_default("store", each.store, json);
        if (each.owner == Owner::token) {
            json["token"] = {{"id", hexadecimal(each.token_id)}, {"name", each.token_name}};
        }
        if (each.excludes_user) {
            json["excludes_user"] = true;
        }
        list.push_back(std::move(json));
    }
    return uncached_response({{"certificates", std::move(list)},
                              {"unnamed", owners.unnamed_count},
                              {"unknown_stores", owners.unknown_stores}});
}

Awaitable<HttpResponse> get_certificates(ApiRequest& request) {
    const Result<AccessState> access = co_await request.call(ListCertificates{});
    if (!access) {
        co_return access.error();
    }
    const auto format = [&] { return certificates_response(*access); };
    co_return co_await request.service.worker().run(true, format);
}

Result<ChangeCertificate> parse_certificate_change(const ApiRequest& request) {
    return ChangeCertificate{request.is_name_valid ? request.name : "",
                             request.http.method == "DELETE"};
}

HttpResponse certificate_change_response(const ApiRequest& /*request*/,
                                         const ChangeCertificate& change) {
    return uncached_response({{"name", change.name}});
}

// ---- sessions

// Returns the path below which a proxy serves this node, such as "/cairn". It is empty if there is
// none, or if it could add anything else to a cookie.
std::string_view path_prefix_of(const HttpRequest& http) {
    constexpr std::size_t prefix_bytes_max = 256;
    std::string_view prefix = http.header("X-Forwarded-Prefix");
    prefix.remove_suffix(prefix.ends_with('/') ? 1 : 0);
    const bool is_plain = std::ranges::all_of(
        prefix, [](char letter) { return letter > ' ' && letter < '\x7f' && letter != ';'; });
    return is_plain && prefix.starts_with('/') && prefix.size() <= prefix_bytes_max
               ? prefix
               : std::string_view();
}

void set_cookie(const ApiRequest& request, const LoginCookie& cookie, std::int64_t age_s,
                HttpResponse& response) {
    response.add_header(
        "Set-Cookie",
        fmt::format("{}={}; Path={}/v1/session; Max-Age={}; HttpOnly; SameSite=Strict{}",
                    cookie.name, cookie.secret, path_prefix_of(request.http), age_s,
                    request.is_secure ? "; Secure" : ""));
}

// Only pages of this very node use its cookie.
Problem other_page() {
    return {Reason::origin_not_allowed, "Only this node's own dashboard can use sessions."};
}

Awaitable<HttpResponse> post_session(ApiRequest& request) {
    if (!origin_allowed(request.http, {})) {
        co_return other_page();
    }
    const std::string cookie_name = login_cookie_name(request.http, request.context.caller);
    SignIn sign_in{std::string(login_of(request.http, request.context.caller))};
    const Result<SignedIn> created = co_await request.call(std::move(sign_in));
    if (!created) {
        co_return created.error();
    }
    const auto& [secret, token] = created->session;
    Json json = {{"token", secret}, {"expire", new_token_expiry(request, session_ttl_ns)}};
    add_rights_json(token, json);
    if (token.bound) {
        json["id"] = hexadecimal(created->owner);
    }
    if (created->store != fsm::default_store_name) {
        json["store"] = created->store;
    }
    HttpResponse response = uncached_response(json, success_status(*created));
    if (created->login) {
        set_cookie(request, {cookie_name, created->login->secret}, login_ttl_ns / ns_per_s,
                   response);
    }
    co_return response;
}

Awaitable<HttpResponse> delete_session(ApiRequest& request) {
    if (!origin_allowed(request.http, {})) {
        co_return other_page();
    }
    const Caller& caller = request.context.caller;
    const std::string cookie_name = login_cookie_name(request.http, caller);
    // A node that was behind can have given the browser a second login for this cluster.
    std::vector<SignOut> sign_outs;
    for (const LoginCookie& cookie : login_cookies_of(request.http)) {
        if (caller.find_login(cookie.secret) != nullptr &&
            std::ranges::count(sign_outs, cookie.secret, &SignOut::login_secret) == 0) {
            sign_outs.push_back({std::string(cookie.secret)});
        }
    }
    if (const std::string_view undecided = login_of(request.http, caller);
        sign_outs.empty() && !undecided.empty()) {
        sign_outs.push_back({std::string(undecided)});
    }
    for (SignOut& sign_out : sign_outs) {
        const Result<SignedOut> ended = co_await request.call(std::move(sign_out));
        if (!ended) {
            co_return ended.error();
        }
    }
    HttpResponse response;
    response.status = success_status(SignedOut{});
    set_cookie(request, {cookie_name, ""}, 0, response);
    co_return response;
}

}  // namespace

std::span<const Route> token_routes() {
    static constexpr Route routes[] = {
        {"/v1/tokens", "GET", Input::timeout, get_tokens, RouteKind::administration},
        {"/v1/tokens", "POST", Input::timeout | Input::json_body,
         serve_call<parse_new_token, new_token_response>, RouteKind::administration},
        {"/v1/tokens/{id}", "PATCH", Input::timeout | Input::json_body,
         serve_call<parse_token_update, updated_token_response>, RouteKind::administration},
        {"/v1/tokens/{id}", "DELETE", Input::timeout, delete_token, RouteKind::administration},
        {"/v1/certificates", "GET", Input::timeout, get_certificates},
        {"/v1/certificates/{name}", "PUT", Input::timeout,
         serve_call<parse_certificate_change, certificate_change_response>},
        {"/v1/certificates/{name}", "DELETE", Input::timeout,
         serve_call<parse_certificate_change, certificate_change_response>},
        {"/v1/whoami", "GET", Input::timeout, get_whoami},
        {"/v1/session", "POST", Input::timeout, post_session, RouteKind::plain, true},
        {"/v1/session", "DELETE", Input::timeout, delete_session, RouteKind::plain, true},
    };
    return routes;
}

}  // namespace cairn::server
