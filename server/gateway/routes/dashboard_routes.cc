// The routes of the dashboard and the JavaScript client, which are embedded in the program.
#include <algorithm>
#include <cctype>
#include <string>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "server/connections/http/gzip.h"
#include "server/gateway/routes/route.h"
#include "server/service/cluster_calls.h"

namespace cairn::server {
namespace {

constexpr std::string_view plain_page =
    "<!doctype html><html lang=\"en\"><head><meta charset=\"utf-8\"><title>Cairn</title></head>"
    "<body><h1>Cairn</h1><p>This node is running, but it was built without the dashboard. To get "
    "the dashboard, install Node.js 26 and npm, then build Cairn again with "
    "<code>-Ddashboard=enabled</code>.</p><ul>"
    "<li><a href=\"/v1/cluster\">Cluster status</a></li>"
    "<li><a href=\"/v1/values\">Values</a></li>"
    "<li><a href=\"/readyz\">Readiness of this node</a></li></ul></body></html>\n";

constexpr std::string_view client_file = "cairn.js";

// Removes https:// from the address of a member with TLS.
bool take_scheme(std::string_view& address) {
    constexpr std::string_view https = "https://";
    const bool is_secure = address.starts_with(https);
    address.remove_prefix(is_secure ? https.size() : 0);
    return is_secure;
}

// Whether the address can't add anything else to the policy.
bool is_plain_address(std::string_view address) {
    take_scheme(address);
    return !address.empty() && std::ranges::all_of(address, [](unsigned char c) {
        return std::isalnum(c) != 0 || c == '.' || c == ':' || c == '-' || c == '_' || c == '[' ||
               c == ']';
    });
}

std::string content_security_policy(const std::vector<std::string>& members) {
    // The page loads itself in a frame when it needs a newer policy (reach.ts).
    std::string policy =
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
        "font-src 'self'; base-uri 'none'; form-action 'none'; frame-src 'self'; "
        "frame-ancestors 'self'; connect-src 'self'";
    for (std::string_view address : members) {
        const bool is_secure = take_scheme(address);
        policy += fmt::format(" {}://{} {}://{}", is_secure ? "https" : "http", address,
                              is_secure ? "wss" : "ws", address);
    }
    return policy;
}

void add_page_headers(const std::vector<std::string>& members, HttpResponse& response) {
    response.add_header("Content-Security-Policy", content_security_policy(members));
    response.add_header("X-Content-Type-Options", "nosniff");
    response.add_header("Referrer-Policy", "no-referrer");
    response.add_header("Cross-Origin-Opener-Policy", "same-origin");
    response.add_header("Cross-Origin-Resource-Policy", "same-origin");
}

bool names_tag(std::string_view if_none_match, std::string_view tag) {
    while (!if_none_match.empty()) {
        auto element = take_part(if_none_match, ',');
        if (element.starts_with("W/")) {
            element.remove_prefix(2);
        }
        if (element == tag || element == "*") {
            return true;
        }
    }
    return false;
}

// None if the dashboard has no such file.
std::optional<HttpResponse> file_response(const ApiRequest& request, std::string_view name) {
    const auto file = std::ranges::find(request.options.dashboard, name, &DashboardFile::name);
    if (file == request.options.dashboard.end()) {
        return std::nullopt;
    }
    const bool takes_gzip = accepts_gzip(request.http);
    std::string tag(file->entity_tag);
    if (takes_gzip) {
        tag.insert(tag.size() - 1, "-gzip");
    }
    HttpResponse response;
    response.add_header("ETag", tag);
    // Browsers ask each time, so that the page of a new version gets its own files.
    response.add_header("Cache-Control", "no-cache");
    response.add_header("Vary", "Accept-Encoding");
    if (names_tag(request.http.header("If-None-Match"), tag)) {
        response.status = 304;
        return response;
    }
    response.content_type = file->content_type;
    if (takes_gzip) {
        response.add_header("Content-Encoding", "gzip");
    }
    response.body = takes_gzip ? file->gzip_bytes : file->bytes;
    return response;
}

HttpResponse file_or_problem(const ApiRequest& request, std::string_view name,
                             std::string if_missing) {
    std::optional<HttpResponse> response = file_response(request, name);
    if (!response) {
        return Problem{Reason::no_such_path, std::move(if_missing)};
    }
    add_page_headers({}, *response);
    return std::move(*response);
}

Awaitable<HttpResponse> get_page(ApiRequest& request) {
    const Result<ClusterStatus> status = co_await request.call(CheckHealth{{{Consistency::local}}});
    if (!status) {
        co_return status.error();
    }
    std::vector<std::string> members;
    for (const MemberStatus& member : status->members) {
        if (is_plain_address(member.http_address)) {
            members.push_back(member.http_address);
        }
    }
    std::optional<HttpResponse> response = file_response(request, "index.html");
    if (!response) {
        response.emplace(std::string(plain_page)).content_type = "text/html; charset=utf-8";
    }
    add_page_headers(members, *response);
    co_return std::move(*response);
}

Awaitable<HttpResponse> get_dashboard_file(ApiRequest& request) {
    // These have addresses of their own.
    const bool is_elsewhere = request.name == "index.html" || request.name == client_file;
    co_return file_or_problem(request, is_elsewhere ? std::string_view() : request.name,
                              "The dashboard has no file " + shown(request.name) + ".");
}

Awaitable<HttpResponse> get_javascript_client(ApiRequest& request) {
    co_return file_or_problem(request, client_file,
                              "This node was built without the JavaScript client. Build Cairn "
                              "again with -Ddashboard=enabled.");
}

}  // namespace

std::span<const Route> dashboard_routes() {
    static constexpr Route routes[] = {
        {"/", "GET, HEAD", Input::any_query, get_page, RouteKind::plain, true},
        {"/dashboard/{file}", "GET, HEAD", 0, get_dashboard_file, RouteKind::plain, true},
        {"/cairn.js", "GET, HEAD", 0, get_javascript_client, RouteKind::plain, true},
    };
    return routes;
}

}  // namespace cairn::server
