#include "server/client/api/encoding.h"

#include <utility>

#include "server/base/duration.h"
#include "server/base/percent.h"

namespace cairn::client {

void add_parameter(std::string_view name, std::string_view value, std::string& target) {
    target += target.find('?') == std::string::npos ? '?' : '&';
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
