// Checks names and prefixes in requests, by the rule of fsm/text.h.
#pragma once

#include <string>
#include <string_view>

namespace cairn::server {

inline constexpr std::string_view name_rule = "Names must have 1 to 4096 bytes.";

// A prefix can also be empty.
bool is_name(std::string_view name, bool is_prefix);

// Whether the path of a URL can have it. Any other one goes into the query.
bool is_path_name(std::string_view name, bool is_prefix);

// `route` followed by the name, such as /v1/values/a/b or /v1/values/?name=/a//b.
std::string name_target(std::string_view route, std::string_view name, bool is_prefix = false);

}  // namespace cairn::server
