// One line of a diff, for people. A pure function, any thread.
#pragma once

#include <string>
#include <string_view>

namespace cairn::client {

// Shows `line` so that its differences from `other` are visible: a long line keeps the parts that
// differ, and characters that look like a space or like nothing are escaped. Both are UTF-8 and
// have no line feed.
std::string line_excerpt(std::string_view line, std::string_view other);

}  // namespace cairn::client
