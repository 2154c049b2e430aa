#include "server/connections/http/request_trace.h"

#include <algorithm>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "server/base/percent.h"
#include "server/observe/gateway_statistics.h"

namespace cairn::server {
namespace {

constexpr std::string_view hidden_part = "...";

// These query parameters contain only names, comments, numbers and fixed words. `search` is
// missing, because it contains parts of values. The last three are for the probes of the etcd port.
constexpr std::string_view harmless_parameters =
    " after after_index at at_index by cluster comment consistency cursor delimiter details"
    " flagConfigEtag flagConfigLastModified force heartbeat keep_expiry keys_only lease limit"
    " lock min_index name names offset only prefix search_values since store timeout ttl type"
    " until wait"
    " exclude serializable verbose ";

bool is_harmless_parameter(std::string_view parameter) {
    const std::string word = fmt::format(" {} ", parameter.substr(0, parameter.find('=')));
    return harmless_parameters.contains(word);
}

}  // namespace

bool is_harmless_path(std::string_view route, std::string_view path) {
    constexpr std::size_t id_digits_max = 20;
    if (!route.ends_with("{id}")) {
        return route != no_route;
    }
    const std::string_view id = path.substr(std::min(route.find('{'), path.size()));
    return id.size() <= id_digits_max &&
           id.find_first_not_of("0123456789abcdefABCDEF") == std::string_view::npos;
}

std::string_view without_stray_parameters(std::string_view path) {
    const std::size_t end = path.find_first_of("&;");
    return path.find('=', end) == path.npos ? path : path.substr(0, end + 1);
}

std::string logged_target(std::string_view route, std::string_view target) {
    auto [path, query] = split_target(target);
    if (!is_harmless_path(route, path)) {
        return std::string(target.empty() ? target : hidden_part);
    }
    if (const std::string_view kept = without_stray_parameters(path); kept != path) {
        return fmt::format("{}{}", kept, hidden_part);
    }
    std::string logged(path);
    char separator = '?';
    bool has_hidden = false;
    while (!query.empty()) {
        // Some clients append a parameter with a second question mark, or with a semicolon.
        const std::string_view parameter = query.substr(0, query.find_first_of("&?;"));
        query.remove_prefix(std::min(parameter.size() + 1, query.size()));
        if (is_harmless_parameter(parameter)) {
            logged.append(1, std::exchange(separator, '&')).append(parameter);
        } else if (!parameter.empty()) {
            has_hidden = true;
        }
    }
    if (has_hidden) {
        logged.append(1, separator).append(hidden_part);
    }
    return logged;
}

bool is_request_id(std::string_view text) {
    constexpr std::size_t bytes_max = 128;
    constexpr std::string_view others = "-_.~:/+=@";
    return !text.empty() && text.size() <= bytes_max && std::ranges::all_of(text, [&](char c) {
        return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
               others.contains(c);
    });
}

std::string_view trace_id_of(std::string_view traceparent) {
    constexpr std::string_view form = "xx-xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx-xxxxxxxxxxxxxxxx-xx";
    const auto fits = [](char c, char wanted) {
        return wanted == '-' ? c == '-' : (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f');
    };
    const std::string_view front = traceparent.substr(0, form.size());
    const std::string_view rest = traceparent.substr(front.size());
    const std::string_view trace_id = front.substr(std::min<std::size_t>(3, front.size()), 32);
    const bool is_valid = std::ranges::equal(front, form, fits) && !front.starts_with("ff") &&
                          trace_id.find_first_not_of('0') != std::string_view::npos &&
                          front.find_first_not_of('0', 36) < 52;
    // Later versions can append fields after another dash.
    const bool is_whole = rest.empty() || (!front.starts_with("00") && rest.front() == '-');
    return is_valid && is_whole ? trace_id : std::string_view();
}

RequestTrace trace_of(const HttpRequest& request) {
    constexpr std::string_view id_header = "X-Request-Id";
    constexpr std::string_view trace_header = "traceparent";
    RequestTrace trace;
    bool has_trace = false;
    for (const auto& [name, value] : request.headers) {
        if (equal_ignoring_case(name, id_header)) {
            if (trace.request_id.empty() && is_request_id(value)) {
                trace.request_id = value;
            }
        } else if (equal_ignoring_case(name, trace_header)) {
            // With two headers, neither counts.
            trace.trace_id = has_trace ? std::string_view() : trace_id_of(value);
            has_trace = true;
        }
    }
    return trace;
}

std::string RequestIds::next() {
    std::string id = fmt::format("{:016x}{:08x}", seed_, ++count_);
    if (count_ == UINT32_MAX) {
        ++seed_;
        count_ = 0;
    }
    return id;
}

}  // namespace cairn::server
