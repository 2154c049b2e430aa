// What to write instead of a JSON member that has the wrong type or encoding. Cairn converts
// nothing: a value of 42 would be read back as "42", and a TTL of 30 can be seconds or
// milliseconds.
//
// Pure functions for any thread; any bytes may come in. Only for requests that have already failed.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include <nlohmann/json_fwd.hpp>

namespace google::protobuf {
class Descriptor;
}  // namespace google::protobuf

namespace cairn::server {

// The string that was probably meant by a "value" or a "ttl". None if it would be long, or might
// differ from what the client wrote, as 1.1 does from 1.10.
std::optional<std::string> value_meant(const nlohmann::json& value);
std::optional<std::string> ttl_meant(const nlohmann::json& ttl);

// Sentences about a member that isn't a string, or not a valid one.
std::string value_member_error(const nlohmann::json& value);
std::string ttl_member_error(const nlohmann::json& ttl);
std::string base64_member_error(std::string_view name, const nlohmann::json& member);

// The same for `key`_base64 of this object. None if that is missing or valid.
std::optional<std::string> find_base64_error(const nlohmann::json& object, const std::string& key);

// The same for the first bytes or duration in `text` that protobuf's JSON mapping rejects for a
// message of this type. None if the text has another fault.
std::optional<std::string> find_protobuf_json_error(std::string_view text,
                                                    const google::protobuf::Descriptor& type);

}  // namespace cairn::server
