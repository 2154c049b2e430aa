#include "server/program/standby_http.h"

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/percent.h"
#include "server/base/token_text.h"
#include "server/connections/http/allowed_origins.h"
#include "server/connections/http/credentials.h"
#include "server/connections/http/request_gate.h"
#include "server/gateway/routes/router.h"

namespace cairn::server {

namespace {

HttpResponse respond_to_init(const HttpRequest& request, const Presence& presence,
                             const std::string& admin_token_hash, Inbox& inbox) {
    if (request.count("Origin") > 0 || !origin_allowed(request, {})) {
        return Problem{Reason::origin_not_allowed,
                       "A web page can't create a cluster; run cairn init."};
    }
    const std::optional<std::string_view> token = credentials_of(request);
    if (!admin_token_hash.empty() && (!token || token_hash(*token) != admin_token_hash)) {
        return Problem{
            token ? Reason::invalid_token : Reason::token_required,
            "Creating the cluster requires the token in this node's --admin-token-file."};
    }
    inbox.is_init_requested =
        inbox.is_init_requested || (request.method == "POST" && presence.init == InitState::empty);
    nlohmann::json ids = nlohmann::json::array();
    for (const InitialMember& member : presence.initial_members) {
        ids.push_back(member.id);
    }
    const char* const state = presence.init == InitState::exists  ? "exists"
                              : presence.init == InitState::empty ? "empty"
                                                                  : "blocked";
    const nlohmann::json body = {{"state", state},
                                 {"initial_members", ids},
                                 {"awaited_nodes", presence.awaited_nodes},
                                 {"detail", presence.obstacles}};
    return HttpResponse(body.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
}

HttpResponse respond_in_standby(const HttpRequest& request, const StandbyOptions& options,
                                const Presence& presence, const std::string& admin_token_hash,
                                Inbox& inbox) {
    if (const auto refused = host_refusal(request, options.allowed_hosts)) {
        return Problem{Reason::host_not_allowed,
                       fmt::format("{} {}", standby_status_prefix, *refused)};
    }
    if (is_preflight(request)) {
        // A page can read the status only if its preflight succeeds.
        constexpr std::string_view methods = "GET, HEAD, PUT, DELETE, PATCH, POST, OPTIONS";
        HttpResponse response;
        response.status = 204;
        response.add_header("Allow", methods);
        add_preflight_headers(request, {options.allowed_origins}, methods, response);
        return response;
    }
    const std::string_view path = split_target(request.target).first;
    if (path == "/v1/cluster/init") {
        return respond_to_init(request, presence, admin_token_hash, inbox);
    }
    if (path == "/livez") {
        return HttpResponse(R"({"status":"ok"})");
    }
    return passing(Reason::not_ready, fmt::format("{} {}", standby_status_prefix, presence.status));
}

}  // namespace

std::optional<std::string> standby_response(std::span<char> received, const StandbyOptions& options,
                                            const Presence& presence,
                                            const std::string& admin_token_hash, Inbox& inbox) {
    RequestHead head;
    const HeadParse parsed = parse_head(received, {}, head);
    if (!parsed.refusal && parsed.head_bytes == 0) {
        return std::nullopt;
    }
    HttpResponse response = parsed.refusal ? HttpResponse(*parsed.refusal)
                                           : respond_in_standby(head.request, options, presence,
                                                                admin_token_hash, inbox);
    if (response.problem) {
        response.problem->problem.outcome = Outcome::not_applied;
        if (response.problem->status == 503 || response.problem->status == 421) {
            response.add_header("Cairn-Member", "false");
        }
        set_refusal_status(head.request, response);
    }
    response.add_lines("Cairn-Index: 0\r\nCairn-Node: ", presence.node_id, "\r\nCairn-Leader: 0");
    add_cors_headers(head.request, {options.allowed_origins}, response);
    keep_event_source(head, response);
    std::string bytes = last_response_bytes(std::move(response));
    if (head.request.method == "HEAD") {
        bytes.resize(bytes.find("\r\n\r\n") + 4);
    }
    return bytes;
}

}  // namespace cairn::server
