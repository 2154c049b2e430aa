// Says what the library of fmt has compiled. That holds for the whole unit that includes this.
#pragma once

#include <spdlog/fmt/fmt.h>

// The library has this function compiled, but before fmt 11 its header doesn't say so. Each unit
// would spend seconds on a copy.
#if defined(SPDLOG_FMT_EXTERNAL) && FMT_VERSION < 110000
namespace fmt::detail {
extern template void vformat_to(buffer<char>&, string_view, format_args, locale_ref);
}  // namespace fmt::detail
#endif
