// The rights of tokens, users and roles as JSON. Pure functions, for any thread.
#pragma once

#include <array>
#include <span>
#include <string_view>

#include <nlohmann/json.hpp>

#include "fsm/access/tokens.h"

namespace cairn::server {

// In the order of fsm::Access, from 1.
inline constexpr auto access_names = std::to_array<std::string_view>(
    {"read", "write", "admin", "backup", "backup_all_stores", "write_only"});

// A range has "prefix" if it is one, "name" if it is a single name, and otherwise "from" and
// perhaps "to".
nlohmann::ordered_json grants_json(std::span<const fsm::RangeGrant> grants);

// Sets "name" and "grants", and those of "roles", "certificate", "issuer", "claims" and "matches"
// that apply.
void add_rights_json(const fsm::Token& token, nlohmann::ordered_json& json);

}  // namespace cairn::server
