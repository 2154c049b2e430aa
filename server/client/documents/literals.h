// The types that programs see in JSON, YAML and TOML, and how each syntax spells a scalar that
// isn't a string. Where YAML 1.1 and 1.2 differ, the reading that isn't a string counts.
//
// Pure functions, for any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "fsm/marks.h"
#include "server/client/documents/document.h"

namespace cairn::client {

enum class NodeType : std::uint8_t { null, string, boolean, number, date, list, table };

NodeType type_of(Syntax syntax, const DocumentNode& node);

// Returns what the value of this setting records. A string that no syntax could take for anything
// else records nothing.
fsm::ValueType recorded_type(Syntax syntax, const DocumentNode& node);

// Returns the scalar that `text` is without quotes, with that spelling, unless that is a string.
std::optional<DocumentNode> unquoted(Syntax syntax, const std::string& text);

// The same for a null, boolean, number or date that may come from another syntax: YAML's `no` is
// `false` in JSON. Returns nullopt if `syntax` has no such value, as for a date in JSON.
std::optional<DocumentNode> literal_in(Syntax syntax, std::string_view text);

// Whether `sync` stores `written` for the literal that an export makes of the value `stored`.
bool is_same_literal(Syntax syntax, std::string_view stored, std::string_view written);

}  // namespace cairn::client
