// Sizes as people write and read them. Plain functions, for any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "server/base/parse_result.h"

namespace cairn::server {

// JSON keeps whole numbers up to here exact.
constexpr std::uint64_t byte_size_max = std::uint64_t{1} << 53U;

// A number of bytes, or a number with a unit in any case: "4096", "50MB", "1.5 GiB", "512Mi". KB
// and K are 1000 bytes, KiB and Ki 1024. The result is from 1 to byte_size_max.
Expected<std::uint64_t> parse_byte_size(std::string_view text);

// Rounded: "812 B", "47.7 MiB".
std::string byte_size_text(std::uint64_t bytes);

}  // namespace cairn::server
