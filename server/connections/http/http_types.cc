#include "server/connections/http/http_types.h"

#include <algorithm>

#include "server/base/optional_whitespace.h"

namespace cairn::server {
namespace {

// RFC 9110 §12.4.2: "0.5" is 500.
int parse_weight(std::string_view text) {
    if (text.empty() || text.size() > 5 || (text[0] != '0' && text[0] != '1') ||
        (text.size() > 1 && text[1] != '.')) {
        return 1000;
    }
    int weight = (text[0] - '0') * 1000;
    int unit = 100;
    for (const char digit : text.substr(std::min<std::size_t>(2, text.size()))) {
        if (digit < '0' || digit > '9') {
            return 1000;
        }
        weight += (digit - '0') * unit;
        unit /= 10;
    }
    return std::min(weight, 1000);
}

}  // namespace

std::vector<std::string_view> HttpRequest::elements(std::string_view name, char separator) const {
    std::vector<std::string_view> all;
    for (const auto& [field, value] : headers) {
        std::string_view rest = equal_ignoring_case(field, name) ? value : std::string_view();
        while (!rest.empty()) {
            all.push_back(take_part(rest, separator));
        }
    }
    return all;
}

std::string_view take_part(std::string_view& value, char separator) {
    const std::size_t end = std::min(value.find(separator), value.size());
    const auto part = trim(value.substr(0, end));
    value.remove_prefix(std::min(end + 1, value.size()));
    return part;
}

std::vector<std::pair<std::string_view, int>> weighted_elements(std::string_view value) {
    std::vector<std::pair<std::string_view, int>> result;
    while (!value.empty()) {
        auto element = take_part(value, ',');
        auto& [name, weight] = result.emplace_back(take_part(element, ';'), 1000);
        while (!element.empty()) {
            const auto parameter = take_part(element, ';');
            if (parameter.starts_with("q=") || parameter.starts_with("Q=")) {
                weight = parse_weight(parameter.substr(2));
                break;
            }
        }
    }
    return result;
}

std::string_view media_type(std::string_view content_type) {
    const auto type = take_part(content_type, ';');
    while (!content_type.empty()) {
        const auto parameter = take_part(content_type, ';');
        const std::size_t equals = parameter.find('=');
        if (equals == std::string_view::npos ||
            !equal_ignoring_case(parameter.substr(0, equals), "charset")) {
            continue;
        }
        auto charset = parameter.substr(equals + 1);
        if (charset.size() >= 2 && charset.front() == '"' && charset.back() == '"') {
            charset = charset.substr(1, charset.size() - 2);
        }
        if (!equal_ignoring_case(charset, "utf-8")) {
            return {};
        }
    }
    return type;
}

}  // namespace cairn::server
