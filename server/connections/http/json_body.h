// JSON from clients: what every body must satisfy, and helpers for reading its members.
//
// Pure functions for any thread; any bytes may come in.
#pragma once

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <google/protobuf/message.h>
#include <nlohmann/json.hpp>

#include "server/service/problem.h"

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
// Returns the error for an unknown member, with the one that was probably meant. `subject` begins
// its sentence.
Problem unknown_member(std::string_view subject, std::string_view name,
                       const std::vector<std::string>& supported);

// Parses text that has passed parse_json_body() in protobuf's JSON mapping. If it returns false,
// protobuf_json_error() says why.
bool parse_protobuf_json(std::string_view text, google::protobuf::Message& message);

// Takes the member `key`, or `key`_base64, out of the object. None unless it has exactly one of the
// two, and that is a valid string.
std::optional<std::string> take_bytes_member(nlohmann::json& object, const std::string& key);

// Moves the member "comment", if there is one, out of the object. The service checks its text.
std::optional<Problem> take_comment(nlohmann::json& object, std::string& comment);

// Returns nanoseconds.
Result<std::int64_t> parse_ttl_member(const nlohmann::json& ttl);

std::string ttl_error(std::string_view text);

}  // namespace cairn::server
