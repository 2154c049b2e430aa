// JSON from clients: what every body must satisfy, and the bodies of PUT and PATCH.
//
// Pure functions for any thread; any bytes may come in.
#pragma once

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include <nlohmann/json.hpp>

#include "server/service/counter_calls.h"
#include "server/service/value_calls.h"

namespace cairn::server {

constexpr std::size_t json_values_max = 64;                   // twice what most requests need
constexpr std::size_t transaction_json_values_max = 128'000;  // 12 for each operation, and more

struct CheckedJson {
    nlohmann::json document;  // is_discarded() after a fault
    std::string fault;        // such as "is not valid JSON…"; empty: none
    // The top-level member "id" if it is a whole number. Also set beside a fault, if the fault
    // leaves no doubt about it.
    std::optional<std::uint64_t> id;
};

// Where a body has values to store, in members named "value". A boolean, number, object or array
// there becomes a string with its compact text, and the rules below don't apply within it.
// `settings` is for a sync. Its objects "values" and "values_base64" have any names, and a boolean
// or a number in them becomes {"value":TEXT,"type":"other"}.
enum class ValuePlace : std::uint8_t { none, body, operations, settings };

// Accepts one valid JSON document that all parsers read alike: no object has a member twice, not
// even under both names that protobuf gives it. Its depth and number of values are limited, so that
// parsers that recurse or build a tree can follow.
CheckedJson parse_json_body(std::string_view body, std::size_t values_max = json_values_max,
                            ValuePlace place = ValuePlace::none);

// Removes these optional members if they are null. Never name a condition, a lease or a right: a
// program's unset variable must not drop one.
void erase_nulls(nlohmann::json& object, std::initializer_list<const char*> names);

// Refuses a member that isn't one of `members`, with an error that lists them.
std::optional<Problem> check_member(std::string_view name,
                                    std::initializer_list<std::string_view> members);

// Parses text that has passed parse_json_body() in protobuf's JSON mapping. If it returns false,
// protobuf_json_error() says why.
bool parse_protobuf_json(std::string_view text, google::protobuf::Message& message);

// Takes the member `key`, or `key`_base64, out of the object. None unless it has exactly one of the
// two, and that is a valid string.
std::optional<std::string> take_bytes_member(nlohmann::json& object, const std::string& key);

// Moves the member "comment", if there is one, out of the object. The service checks its text.
std::optional<Problem> take_comment(nlohmann::json& object, std::string& comment);

// Parses {"value" or "value_base64", "ttl"?, "prev_index"?, "create"?, "lease"? or "lease_base64"?,
// "keep_expiry"?,"lock"?,"type"?}, and in a whole body also "comment"?. Unknown members are errors,
// because a mistyped one would otherwise change what the write does. `result` is new. Returns what
// is wrong, or none.
std::optional<Problem> parse_put_body(std::string_view body, Put& result);
std::optional<Problem> parse_put_members(nlohmann::json& object, Put& result);

// Parses {"ttl"} or {"add", "min"?, "max"?, "ttl"?, "prev_index"?}, each with "comment"?. It sets
// no name.
using Patch = std::variant<Touch, Add>;
Result<Patch> parse_patch_body(std::string_view body);
// `number_key` is the member that has the number to add.
std::optional<Problem> parse_add_members(nlohmann::json& object, const std::string& number_key,
                                         Add& result);

// Returns nanoseconds.
Result<std::int64_t> parse_ttl_member(const nlohmann::json& ttl);

std::string ttl_error(std::string_view text);

}  // namespace cairn::server
