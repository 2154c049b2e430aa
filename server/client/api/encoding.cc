#include "server/client/api/encoding.h"

#include <algorithm>
#include <utility>

#include "server/base/base64.h"
#include "server/base/duration.h"
#include "server/base/percent.h"

namespace cairn::client {

void add_parameter(std::string_view name, std::string_view value, std::string& target) {
    target += target.contains('?') ? '&' : '?';
    target += name;
    target += '=';
    server::percent_encode_path(value, target);
}

void add_if_given(std::string_view name, std::string_view value, std::string& target) {
    if (!value.empty()) {
        add_parameter(name, value, target);
    }
}

void add_duration(std::string_view name, std::chrono::milliseconds duration, std::string& target) {
    add_parameter(name, server::format_duration(duration.count() * server::ns_per_ms), target);
}

std::string to_base64url(std::string_view bytes) {
    std::string text;
    server::append_base64(bytes, text);
    std::erase(text, '=');
    std::ranges::replace(text, '+', '-');
    std::ranges::replace(text, '/', '_');
    return text;
}

std::string from_base64url(std::string text) {
    std::ranges::replace(text, '-', '+');
    std::ranges::replace(text, '_', '/');
    text.append((4 - text.size() % 4) % 4, '=');
    std::string bytes;
    return server::decode_base64(text, bytes) ? bytes : std::string();
}

std::optional<WebAddress> parse_private_url(std::string_view url) {
    if (!url.starts_with("https://") && !url.starts_with("http://")) {
        return std::nullopt;
    }
    const std::size_t end = std::min(url.find_first_of("/?", url.find("//") + 2), url.size());
    const auto endpoint = server::parse_endpoint(url.substr(0, end));
    if (!endpoint || (!endpoint->tls && !endpoint->address.is_loopback())) {
        return std::nullopt;
    }
    const std::string target(url.substr(end));
    return WebAddress{*endpoint, target.starts_with('/') ? target : '/' + target};
}

void Consistency::add_to(std::string& target) const {
    add_if_given("consistency", level, target);
    add_if_given("min_index", min_index, target);
}

server::HttpQuestion json_request(std::string method, std::string target, const Json& body) {
    return {std::move(method),
            std::move(target),
            {{"Content-Type", "application/json"}},
            body.dump(-1, ' ', false, Json::error_handler_t::replace)};
}

void add_deadline(std::chrono::milliseconds deadline, server::HttpQuestion& question) {
    add_duration("timeout", deadline, question.target);
}

}  // namespace cairn::client
