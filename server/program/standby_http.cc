#include "server/program/standby_http.h"

#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/parser.hpp>
#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/token_text.h"
#include "server/program/standby.h"

namespace cairn::server {

namespace {

using StandbyRequest = boost::beast::http::request<boost::beast::http::empty_body>;

struct StandbyReply {
    int status = 200;
    const char* title = "OK";
    nlohmann::json body;
};

StandbyReply standby_problem(int status, const char* title, const char* code, const char* reason,
                             const std::string& detail) {
    return {status,
            title,
            {{"type", "about:blank"},
             {"title", title},
             {"status", status},
             {"code", code},
             {"reason", reason},
             {"outcome", "not_applied"},
             {"detail", detail}}};
}

StandbyReply reply_to_init(const StandbyRequest& request, const Presence& presence,
                           const std::string& admin_token_hash, Inbox& inbox) {
    if (request.count("Origin") > 0) {
        return standby_problem(403, "Forbidden", "FORBIDDEN", "origin_not_allowed",
                               "A web page can't create a cluster; run cairn init.");
    }
    const std::string_view credentials = request["Authorization"];
    constexpr std::string_view scheme = "Bearer ";
    if (!admin_token_hash.empty() &&
        (!credentials.starts_with(scheme) ||
         token_hash(credentials.substr(scheme.size())) != admin_token_hash)) {
        return standby_problem(
            401, "Unauthorized", "UNAUTHORIZED",
            credentials.empty() ? "token_required" : "invalid_token",
            "Creating the cluster requires the token in this node's --admin-token-file.");
    }
    inbox.is_init_requested = inbox.is_init_requested || (request.method_string() == "POST" &&
                                                          presence.init == InitState::empty);
    nlohmann::json ids = nlohmann::json::array();
    for (const InitialMember& member : presence.initial_members) {
        ids.push_back(member.id);
    }
    const char* const state = presence.init == InitState::exists  ? "exists"
                              : presence.init == InitState::empty ? "empty"
                                                                  : "blocked";
    return {.body = {{"state", state}, {"initial_members", ids}, {"detail", presence.obstacles}}};
}

}  // namespace

std::string standby_response(std::string_view request, const Presence& presence,
                             const std::string& admin_token_hash, Inbox& inbox) {
    boost::beast::http::request_parser<boost::beast::http::empty_body> parser;
    boost::system::error_code malformed;  // such a request gets the status, too
    parser.put(boost::asio::buffer(request), malformed);
    const std::string_view target = parser.get().target();
    const std::string_view path = target.substr(0, target.find('?'));
    StandbyReply reply{.body = {{"status", "ok"}}};
    if (path == "/v1/cluster/init" && !malformed) {
        reply = reply_to_init(parser.get(), presence, admin_token_hash, inbox);
    } else if (path != "/livez") {
        reply = standby_problem(503, "Service Unavailable", "UNAVAILABLE", "not_ready",
                                fmt::format("{} {}", standby_status_prefix, presence.status));
    }
    const std::string body =
        reply.body.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
    return fmt::format(
        "HTTP/1.1 {} {}\r\n{}Content-Type: application/{}\r\nContent-Length: {}\r\n"
        "Cairn-Index: 0\r\nCairn-Node: {}\r\nCairn-Leader: 0\r\nConnection: close\r\n\r\n{}",
        reply.status, reply.title,
        reply.status == 503   ? "Retry-After: 1\r\n"
        : reply.status == 401 ? "WWW-Authenticate: Bearer\r\n"
                              : "",
        reply.status == 200 ? "json" : "problem+json", body.size(), presence.node_id,
        request.starts_with("HEAD ") ? "" : body);
}

}  // namespace cairn::server
