// What commands print of the server's JSON, for people. For programs there is --json.
//
// Pure functions, any thread. Names and values come from others and terminals act on control
// characters, so none of them gets into a text. Parts of a response that are missing or have
// another type are shown as nothing.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "server/client/options.h"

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

// Whether it is UTF-8 without characters that a terminal acts on, except those in `allowed`.
bool is_plain_text(std::string_view text, std::string_view allowed);

// A value on a terminal: unchanged if it is text, else escaped. With a line end unless it is empty.
std::string terminal_value(std::string_view bytes, bool& is_escaped);

// JSON in one line, with a line end. What a terminal acts on becomes \uXXXX.
std::string json_line(std::string_view json);

// The same for each entry of a list.
std::string json_lines(const Json& list);

// "values" of a page of a list.
std::string list_text(const Json& page, bool with_header);

// The response to GET /v1/usage, with "folders": the same for each, with its "prefix".
std::string usage_text(const Json& report);

// The response to GET /v1/history/NAME.
std::string history_text(const Json& history);

// The response to GET /v1/cluster. For the status, each member also has its own "version" and
// "ready", and there can be "stores".
std::string status_text(const Json& cluster);
std::string members_text(const Json& cluster);

// "stores" of GET /v1/stores.
std::string stores_text(const Json& stores);

// What `cairn top --json` prints. The tables get fewer rows if the text would exceed `lines_max`.
std::string top_text(const Json& report, std::size_t lines_max);

// The response to GET /v1/tokens; a token can also have "last_used".
std::string tokens_text(const Json& list);

// What a write did.
std::string written_text(Verb verb, unsigned status, const Json& answer);

// A message of a stream, its fields separated by tabs; empty if it is of no interest to people.
std::string message_text(const Json& message);

}  // namespace cairn::client
