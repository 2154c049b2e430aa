#include "server/connections/http/request_trace.h"

#include <algorithm>

#include <spdlog/fmt/fmt.h>

namespace cairn::server {

bool is_request_id(std::string_view text) {
    constexpr std::size_t bytes_max = 128;
    constexpr std::string_view others = "-_.~:/+=@";
    return !text.empty() && text.size() <= bytes_max && std::ranges::all_of(text, [&](char c) {
        return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
               others.find(c) != std::string_view::npos;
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
