#include "server/base/name_check.h"

#include "fsm/text.h"
#include "server/base/percent.h"

namespace cairn::server {

bool is_name(std::string_view name, bool is_prefix) {
    return is_prefix ? fsm::is_storable_prefix(name) : fsm::is_storable_name(name);
}

bool is_path_name(std::string_view name, bool is_prefix) {
    return is_prefix ? fsm::valid_prefix(name) : fsm::valid_name(name);
}

std::string name_target(std::string_view route, std::string_view name, bool is_prefix) {
    std::string target(route);
    target += is_path_name(name, is_prefix) ? "" : "?name=";
    percent_encode_path(name, target);
    return target;
}

}  // namespace cairn::server
