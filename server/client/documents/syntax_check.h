// Finds broken JSON, YAML, TOML and flags before programs read them. Pure functions, any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace cairn::client {

// The name's extension says which syntax `bytes` must have. Without a known one, they must be JSON
// if `previous` is a JSON object or array. Returns a printable line with the name and the place of
// the error, or nullopt unless the syntax is certainly broken.
std::optional<std::string> find_syntax_error(std::string_view name, std::string_view bytes,
                                             std::string_view previous);

// Whether find_syntax_error() needs `previous` for this value.
bool needs_previous_value(std::string_view name, std::string_view bytes);

// Whether find_syntax_error() objects if `previous` is a switch or a percentage.
bool may_break_flag(std::string_view name, std::string_view bytes);

// Whether UTF-8 text begins with a brace or a bracket.
bool starts_like_json(std::string_view text);

}  // namespace cairn::client
