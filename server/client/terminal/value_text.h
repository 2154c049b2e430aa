// Shows values to people, by the rules of text.h. Pure functions, any thread.
#pragma once

#include <string>

#include "server/client/api/value_requests.h"
namespace cairn::client {

std::string list_text(const Json& values, bool with_header);

// Says what a put did. An update had a condition, so it knows the previous value.
std::string put_text(const Response<WrittenValue>& written, bool is_update);

// A message of a stream, its fields separated by tabs; empty if it is of no interest to people.
std::string message_text(const Json& message);

}  // namespace cairn::client
