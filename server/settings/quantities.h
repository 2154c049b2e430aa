// Parsers for options whose value is a time or a size, so that all of one kind take the same
// spellings. Plain functions, for any thread.
#pragma once

#include <cstdint>
#include <string_view>

#include "server/base/expected.h"

namespace cairn::server {

// For an option that ends with -ms: a number of milliseconds, or a duration such as 1.5s.
Expected<std::uint64_t> parse_milliseconds(std::string_view text, std::uint64_t lowest,
                                           std::uint64_t highest);

// A size as for parse_byte_size(), within these limits.
Expected<std::uint64_t> parse_bounded_size(std::string_view text, std::uint64_t lowest,
                                           std::uint64_t highest);

// Nanoseconds. Unlike parse_duration(), it also takes 0, with any unit or none.
Expected<std::int64_t> parse_duration_or_zero(std::string_view text);

}  // namespace cairn::server
