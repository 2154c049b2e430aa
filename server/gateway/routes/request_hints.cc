#include "server/gateway/routes/request_hints.h"

#include <algorithm>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "server/base/name_check.h"
#include "server/base/nearest_word.h"
#include "server/base/percent.h"
#include "server/base/printable.h"
#include "server/base/shell_word.h"
#include "server/connections/http/json_body.h"
#include "server/connections/http/json_hints.h"
#include "server/gateway/routes/router.h"

namespace cairn::server {
namespace {

// Longer bodies and targets aren't parsed again, and nobody would read them in a message.
constexpr std::size_t hinted_bytes_max = 1000;

constexpr std::string_view values_path = "/v1/values/";
constexpr std::string_view raw_path = "/v1/raw/";

// Paths of other servers, and the ones that Cairn has for the same purpose.
constexpr std::pair<std::string_view, std::string_view> equivalent_paths[] = {
    {"/health", "/readyz"},
    {"/healthz", "/readyz"},
    {"/v1/health", "/readyz"},
    {"/v1/sys/health", "/readyz"},
    {"/ready", "/readyz"},
    {"/ping", "/livez"},
    {"/version", "/v1/cluster"},
    {"/status", "/v1/cluster"},
    {"/v1/status", "/v1/cluster"},
    {"/v1/status/leader", "/v1/cluster"},
    {"/v1/status/peers", "/v1/cluster"},
    {"/v1/agent/members", "/v1/cluster"},
    {"/v1/members", "/v1/cluster"},
    {"/v2/members", "/v1/cluster"},
    {"/v1/snapshot", "/v1/cluster/backup"},
    {"/v1/metrics", "/metrics"},
    {"/v1/agent/metrics", "/metrics"},
    {"/ui", "/"},
    {"/dashboard", "/"},
    {"/v1", "/openapi.json"},
    {"/docs", "/openapi.json"},
    {"/swagger.json", "/openapi.json"},
};

// Under these, people expect values.
constexpr std::string_view other_value_paths[] = {
    "/v1/kv",  "/v2/keys", "/v1/keys", "/v1/key",        "/v1/value",
    "/values", "/kv",      "/keys",    "/api/v1/values", "/v2/values"};

// Whether curl with these options would delete values, or replace one that was to be patched.
bool would_destroy(const HttpRequest& http, std::string_view options) {
    return options.starts_with(" -X DELETE") ||
           (options.starts_with(" -X PUT") && http.method == "PATCH") ||
           (options.starts_with(" -X POST") &&
            http.body.find("\"delete") != std::string_view::npos);
}

// "To `purpose`: curl …", with the request's conditions. Empty if it can't be pasted as one line,
// or would destroy data: people paste hints without reading them.
std::string curl_hint(const ApiRequest& request, std::string_view purpose,
                      const std::string& options, const std::string& target) {
    const HttpRequest& http = request.http;
    std::string line = "curl" + options;
    for (const std::string_view name : {"If-Match", "If-None-Match", "Idempotency-Key"}) {
        if (http.count(name) > 0) {
            line += " -H " + shell_word(std::string(name) + ": " + std::string(http.header(name)));
        }
    }
    const bool is_https = request.is_secure || http.header("X-Forwarded-Proto") == "https";
    line +=
        " " + shell_word((is_https ? "https://" : "http://") + std::string(http.host()) + target);
    const bool is_usable =
        !http.host().empty() && printable(line) == line && !would_destroy(http, options);
    const char* const colon = http.count("Authorization") > 0 ? ", with your token: " : ": ";
    return is_usable ? " To " + std::string(purpose) + colon + line : "";
}

// The method and body of the request as options of curl. `data` is --json or --data-raw.
std::string curl_options(std::string_view method, std::string_view data, std::string_view body) {
    std::string options = method == "GET" || method == "HEAD" ? "" : " -X " + std::string(method);
    if (body.size() > hinted_bytes_max || printable(body) != body) {
        return options + (data == "--json" ? " --json @FILE" : " --data-binary @FILE");
    }
    return body.empty() ? options : options + " " + std::string(data) + " " + shell_word(body);
}

// For a body that has another Content-Type, such as the default of curl -d.
std::string json_type_hint(const ApiRequest& request) {
    const HttpRequest& http = request.http;
    return http.body.starts_with('{')
               ? curl_hint(request, "send it as JSON",
                           curl_options(http.method, "--json", http.body), std::string(http.target))
               : "";
}

std::string with_query(std::string target, std::string_view query) {
    if (!query.empty()) {
        target.append(target.find('?') == std::string::npos ? "?" : "&").append(query);
    }
    return target;
}

// What the query asks for in the words of Consul, etcd or Cairn's other routes.
struct QueryHabits {
    bool is_recursive = false;
    bool keys_only = false;
    bool is_raw = false;
    bool watches = false;
    bool has_others = false;  // such as a condition, which a hint must not drop
};

QueryHabits habits_of(std::string_view query) {
    std::vector<QueryParameter> parameters;
    std::string error;
    QueryHabits habits{.has_others = !parse_query(query, parameters, error)};
    for (const auto& [name, value] : parameters) {
        const bool is_set = value.empty() || value == "true" || value == "1";
        if (is_set && (name == "recurse" || name == "recursive" || name == "prefix")) {
            habits.is_recursive = true;
        } else if (is_set && (name == "keys" || name == "keys_only")) {
            habits.is_recursive = habits.keys_only = true;
        } else if (is_set && name == "raw") {
            habits.is_raw = true;
        } else if (is_set && (name == "watch" || name == "wait")) {
            habits.watches = true;
        } else {
            habits.has_others = true;
        }
    }
    return habits;
}

// For GET or DELETE of a name that may be a folder, with a query that may be another store's.
std::string read_or_delete_hint(const ApiRequest& request, const std::string& name) {
    const QueryHabits habits = habits_of(request.query);
    const bool deletes = request.http.method == "DELETE";
    if (habits.has_others || (deletes && (name.empty() || habits.keys_only || habits.watches))) {
        return {};
    }
    const bool is_prefix = habits.is_recursive || name.empty() || name.ends_with('/');
    if (habits.watches) {
        return curl_hint(
            request, "follow changes", " -N",
            with_query(name_target("/v1/watch/", name, is_prefix), is_prefix ? "prefix=true" : ""));
    }
    if (!is_prefix) {
        return curl_hint(request, "read the value", "",
                         name_target(habits.is_raw ? raw_path : values_path, name));
    }
    if (request.http.count("If-Match") > 0) {
        return {};  // a prefix has no index
    }
    std::string target = name.empty() ? "/v1/values" : "/v1/values?prefix=";
    percent_encode_path(name, target);
    return (deletes ? " A prefix is a parameter here, also for DELETE." : "") +
           curl_hint(request, "list the values", "",
                     with_query(target, habits.keys_only ? "keys_only=true" : ""));
}

// Adds the members of a form or a query. False unless they are plain text.
bool add_form(std::string_view text, nlohmann::json& object) {
    std::vector<QueryParameter> form;
    std::string error;
    if (!parse_query(text, form, error)) {
        return false;
    }
    for (const auto& [name, value] : form) {
        if (printable(name) != name || printable(value) != value || object.contains(name)) {
            return false;
        }
        object[name] = value;
    }
    return true;
}

// The body of a PUT that was probably meant, or none. The given one may also be a form, as for
// etcd's API v2, and `more_members` is one.
std::optional<std::string> put_body_meant(std::string_view body, std::string_view more_members) {
    if (body.size() > hinted_bytes_max) {
        return std::nullopt;
    }
    std::string fault;
    const bool is_form = body.starts_with("value=");
    nlohmann::json json = is_form ? nlohmann::json::object() : parse_json_body(body, fault);
    if (!json.is_object() || !add_form(is_form ? body : "", json) ||
        !add_form(more_members, json)) {
        return std::nullopt;
    }
    for (const auto& [name, meant] : {std::pair{"value", &value_meant}, {"ttl", &ttl_meant}}) {
        if (const auto text = json.contains(name) ? meant(json[name]) : std::nullopt) {
            json[name] = *text;
        }
    }
    const std::string text = json.dump();
    Put put;
    return parse_put_members(json, put) ? std::nullopt : std::optional(text);
}

// Whether the body is a failed attempt at a format of /v1/values, and so not the value itself.
bool resembles_command(std::string_view body) {
    if (body.empty() || body == "{}" || body.starts_with("value=")) {
        return true;
    }
    if (!body.starts_with('{') && !body.starts_with("'{")) {
        return false;
    }
    const std::string_view head = body.substr(0, hinted_bytes_max);
    const std::size_t start = std::min(head.find_first_not_of("{'\" \\\r\n\t"), head.size());
    const std::string_view first = head.substr(start, head.find_first_of("'\":\\", start) - start);
    return head.find("value") != std::string_view::npos ||
           !nearest_word(first, {"value", "update", "delete"}).empty() ||
           !nearest_word(first, {"set", "get", "ttl", "watch", "events"}, 1).empty();
}

// For a request that has a body and the name of a value.
std::string write_hint(const ApiRequest& request, const std::string& name, std::string_view query) {
    const std::string_view body = request.http.body;
    Parameters parameters;
    // Only /v1/raw has the TTL in the query.
    const bool has_members = parse_parameters(query, Input::write, parameters).has_value();
    if (const auto json = put_body_meant(body, has_members ? query : "")) {
        return curl_hint(request, "set the value", curl_options("PUT", "--json", *json),
                         with_query(name_target(values_path, name), has_members ? "" : query));
    }
    parameters = {};
    if (resembles_command(body) ||
        parse_parameters(query, Input::write | Input::ttl | Input::keep_expiry, parameters)) {
        return {};
    }
    return curl_hint(request, "store the body as it is", curl_options("PUT", "--data-raw", body),
                     with_query(name_target(raw_path, name), query));
}

// The path of a route that differs from this one by a typo, or an empty string.
std::string nearest_path(std::string_view path) {
    path.remove_prefix(path.starts_with("//") ? 1 : 0);
    std::vector<std::string> whole;
    std::vector<std::string> starts;
    for (const Route& route : all_routes()) {
        if (route.fixed_path.size() > 1) {
            (route.has_variable() ? starts : whole).emplace_back(route.fixed_path);
        }
    }
    const std::size_t slash = path.find('/', std::string_view("/v1/").size());
    if (slash != std::string_view::npos) {
        if (std::string start = nearest_word(path.substr(0, slash + 1), starts); !start.empty()) {
            return start.append(path.substr(slash + 1));
        }
    }
    return nearest_word(path, whole);
}

std::string unknown_path_hint(const ApiRequest& request) {
    std::string_view path = request.path;
    const std::string_view method = request.http.method;
    const bool reads = !request.http.is_write();
    for (const std::string_view start : other_value_paths) {
        std::string name;
        if ((path != start && !path.starts_with(std::string(start) + "/")) ||
            !percent_decode(path.substr(std::min(start.size() + 1, path.size())), name)) {
            continue;
        }
        if (reads || method == "DELETE") {
            return read_or_delete_hint(request, name);
        }
        if (name.empty() || !request.query.empty() || request.http.body.empty()) {
            return {};
        }
        // Consul stores any body as it is.
        return start != "/v1/kv" ? write_hint(request, name, {})
                                 : curl_hint(request, "set the value",
                                             curl_options("PUT", "--data-raw", request.http.body),
                                             name_target(raw_path, name));
    }
    path.remove_suffix(path.ends_with('/') ? 1 : 0);
    for (const auto& [other, own] : equivalent_paths) {
        if (path == other && reads) {
            return curl_hint(request, "get that from Cairn", "", std::string(own));
        }
    }
    const std::string meant = nearest_path(path);
    return meant.empty() ? "" : " The closest one is " + meant;
}

// For a name that the path doesn't take.
std::string path_name_hint(const ApiRequest& request) {
    const std::string_view route = request.route->fixed_path;
    const std::string& name = request.name;
    const bool is_folder = name.empty() || name.ends_with('/');
    if (is_folder && (request.route->inputs & Input::prefix_flag) != 0 && request.query.empty()) {
        return curl_hint(request, "follow all values with this prefix", " -N",
                         with_query(name_target(route, name, true), "prefix=true"));
    }
    if (is_folder && (route == values_path || route == raw_path) && request.http.body.empty() &&
        (!request.http.is_write() || request.http.method == "DELETE")) {
        return read_or_delete_hint(request, name);
    }
    const std::string options = curl_options(
        request.http.method, route == raw_path ? "--data-raw" : "--json", request.http.body);
    return name.empty() ? ""
                        : curl_hint(request, "use exactly this name", options,
                                    with_query(name_target(route, name), request.query));
}

// For 400 and 415 of a route with a name.
void hint_at_name_route(const ApiRequest& request, int status, std::string& detail) {
    const HttpRequest& http = request.http;
    const bool is_in_path = request.path != request.route->fixed_path;
    if (!request.is_name_valid || (is_in_path && request.parameters.name)) {
        return;
    }
    if (!request.parameters.name && !is_path_name(request.name, request.parameters.is_prefix)) {
        // A name in the query isn't read if a parameter before it is wrong.
        const bool is_unread = !is_in_path && habits_of(request.query).has_others;
        detail += is_unread ? "" : path_name_hint(request);
        return;
    }
    if (request.route->fixed_path != values_path && request.route->fixed_path != raw_path) {
        return;
    }
    if (!http.is_write() || http.method == "DELETE") {
        detail += request.query.empty() ? "" : read_or_delete_hint(request, request.name);
        return;
    }
    if (request.route->fixed_path == raw_path || request.has_content_type(protobuf_type)) {
        return;
    }
    if (http.body.starts_with("{\\\"") || http.body.starts_with("'{")) {
        detail += http.body.front() == '{'
                      ? " Remove the backslashes before the double quotes."
                      : " Your shell has sent the single quotes; put the body into a file, and "
                        "use curl --json @FILE.";
        return;
    }
    // The query has only the name then, which write_hint() adds.
    const bool has_only_name = !is_in_path && request.query.find('&') == std::string_view::npos;
    const std::string_view query = has_only_name ? "" : request.query;
    // Then the fault is elsewhere, for example in a header.
    Put put;
    const bool is_sound = status == 400 && http.method == "PUT" && !query.starts_with("ttl=") &&
                          http.body.size() <= hinted_bytes_max && !parse_put_body(http.body, put);
    const std::string hint = is_sound ? "" : write_hint(request, request.name, query);
    if (!hint.empty() && http.method == "POST") {
        detail = "Values are set with PUT, not with POST, which takes commands in protobuf.";
    }
    if (hint.empty() && status == 415) {
        detail += json_type_hint(request);
    }
    detail += hint;
}

std::string wrong_method_hint(const ApiRequest& request) {
    const HttpRequest& http = request.http;
    const Route& route = request.routes.front();
    if (route.fixed_path == raw_path && http.method == "POST" && !http.body.empty()) {
        return curl_hint(request, "set the value", curl_options("PUT", "--data-raw", http.body),
                         std::string(http.target));
    }
    if (route.path == "/v1/values" && !http.body.empty()) {
        return " To set a value, PUT it to /v1/values/NAME.";
    }
    if (route.path == "/v1/cluster/members" || route.path == "/v1/cluster/leader") {
        return http.is_write() ? "" : curl_hint(request, "see the members", "", "/v1/cluster");
    }
    return {};
}

}  // namespace

void add_request_hint(const ApiRequest& request, int status, std::string& detail) {
    const HttpRequest& http = request.http;
    if (http.target.size() > hinted_bytes_max || http.count("Content-Encoding") > 0) {
        return;
    }
    if (request.routes.empty()) {
        detail += status == 404 ? unknown_path_hint(request) : "";
    } else if (request.route == nullptr) {
        detail += status == 405 ? wrong_method_hint(request) : "";
    } else if ((request.route->inputs & Input::name) != 0 && (status == 400 || status == 415)) {
        hint_at_name_route(request, status, detail);
    } else if (status == 415) {
        detail += json_type_hint(request);
    }
}

}  // namespace cairn::server
