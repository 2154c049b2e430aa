// Reads and sets the members of JSON objects. Pure functions, any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include <nlohmann/json.hpp>

namespace cairn::client {

using Json = nlohmann::ordered_json;

// Not an object if the text isn't JSON.
Json parse_json(std::string_view text);

// A member of an object: null, "" or 0 if it isn't there or has another type.
const Json& member_of(const Json& object, const char* key);
std::string string_of(const Json& object, const char* key);
std::uint64_t number_of(const Json& object, const char* key);

// The bytes in the member `key`, or in `key`_base64; none when neither is there.
std::optional<std::string> bytes_of(const Json& object, const std::string& key);
// The same for a member that has a name or a prefix; empty when neither is there.
std::string name_of(const Json& object, const std::string& key = "name");
// Sets `key` if the bytes are UTF-8, otherwise `key`_base64.
void set_bytes(Json& object, const std::string& key, std::string_view bytes);
// An object with only this member.
Json with_bytes(const std::string& key, std::string_view bytes);

// The bytes in "value" or "value_base64"; none when neither is there.
std::optional<std::string> value_bytes(const Json& holder);

}  // namespace cairn::client
