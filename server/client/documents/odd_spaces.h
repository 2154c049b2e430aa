// Finds characters that look like a space or like nothing, but that no format of settings takes for
// white space. They come with text that is copied from a web page or a chat.
//
// Pure functions, for any thread. Each returns the name of the character, such as "a no-break space
// (U+00A0)", or nullopt if there is none.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace cairn::client {

std::optional<std::string> odd_space_at_start(std::string_view text);
// Looks at the first and the last character.
std::optional<std::string> odd_space_at_edge(std::string_view text);
std::optional<std::string> first_odd_space(std::string_view text);

}  // namespace cairn::client
