// The differences between two versions of a value, for people. Pure functions, any thread.
#pragma once

#include <string>
#include <string_view>

namespace cairn::client {

// Whether line_diff() treats the bytes as text.
bool is_diffable(std::string_view bytes);

// Lines that start with "  - ", "  + " or, for the unchanged ones around them, four spaces. Nothing
// in them acts on a terminal. Long lines are cut to the parts that differ, and long differences
// end early. Data that isn't text gives one line with its sizes.
std::string line_diff(std::string_view before, std::string_view after);

}  // namespace cairn::client
