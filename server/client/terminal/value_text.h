// Shows values to people, by the rules of text.h. Pure functions, any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "server/client/api/value_requests.h"
namespace cairn::client {

std::string list_text(const Json& values, bool with_header);

// Describes the value that a write has replaced: by its index, and with `shows_value` also by its
// content, without the secrets.
std::string previous_text(std::string_view name, std::uint64_t index, std::string_view bytes,
                          bool shows_value);

// Says what a put did. An update had a condition, so it knows the previous value.
std::string put_text(const Response<WrittenValue>& written, bool is_update, bool shows_value);

// Whether a message of a stream is of interest to people.
bool has_message_text(const Json& message);
// Such a message, its fields separated by tabs; empty for the others.
std::string message_text(const Json& message);

}  // namespace cairn::client
