// Shows JSON in a short form for scripts. Pure functions, any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/client/api/json.h"
#include "tests/scripts/runner/notation.h"

namespace cairn::scripts {

using client::Json;

// Quotes the bytes, unless they are one word that no other type of JSON could be.
std::string quoted_if_needed(std::string_view bytes);

// One line, such as {name=a value="1" tags=[x y]}.
std::string inline_view(const Json& json);
// The same for an object, without its braces.
std::string members_view(const Json& object);

// The first line has `head` and the members of an object. Each member that is a list of objects
// follows below it, with one line for each element.
Lines block_view(const std::string& head, const Json& json);

// Keeps the members that the paths name, such as ".index" or ".changes.name". A path applies to
// each element of a list. Without paths, it keeps everything.
Json selected(const Json& json, const std::vector<std::string>& paths);

// The text at a path such as ".changes.0.name": a string without its quotes, or else JSON. Throws
// ScriptError if there is none.
std::string text_at(const Json& json, std::string_view path);

}  // namespace cairn::scripts
