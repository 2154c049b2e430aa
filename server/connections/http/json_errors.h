// Error messages for a JSON member that has the wrong type or encoding.
//
// Pure functions for any thread; any bytes may come in. Only for requests that have already failed.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include <nlohmann/json_fwd.hpp>

namespace google::protobuf {
class Descriptor;
}  // namespace google::protobuf

namespace cairn::server {

// Returns a sentence about a member that isn't a string, or not a valid one.
std::string base64_member_error(std::string_view name, const nlohmann::json& member);

// The same for `key`_base64 of this object. None if that is missing or valid.
std::optional<std::string> find_base64_error(const nlohmann::json& object, const std::string& key);

enum class UnknownMembers : std::uint8_t { refused, ignored };

// Returns a sentence about the first thing in `text` that protobuf's JSON mapping rejects for a
// message of this type. Protobuf's own errors name its internals, which mean nothing to a client.
std::string protobuf_json_error(std::string_view text, const google::protobuf::Descriptor& type,
                                UnknownMembers unknown = UnknownMembers::refused);

}  // namespace cairn::server
