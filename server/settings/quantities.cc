#include "server/settings/quantities.h"

#include <optional>
#include <string>

#include <spdlog/fmt/fmt.h>

#include "server/base/byte_size.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/settings/cli_option.h"

namespace cairn::server {
namespace {

bool has_only_digits(std::string_view text) {
    return text.find_first_not_of("0123456789") == std::string_view::npos;
}

}  // namespace

Expected<std::uint64_t> parse_milliseconds(std::string_view text, std::uint64_t lowest,
                                           std::uint64_t highest) {
    if (has_only_digits(text)) {
        return whole_number(lowest, highest)(text);
    }
    const std::int64_t lowest_ns = static_cast<std::int64_t>(lowest) * ns_per_ms;
    const std::int64_t highest_ns = static_cast<std::int64_t>(highest) * ns_per_ms;
    const std::optional<std::int64_t> ns = parse_duration(text);
    if (!ns || *ns < lowest_ns || *ns > highest_ns) {
        return parse_error(fmt::format(
            "{} is not a whole number from {} to {}, or a duration from {} to {}", in_quotes(text),
            lowest, highest, format_duration(lowest_ns), format_duration(highest_ns)));
    }
    return static_cast<std::uint64_t>(*ns / ns_per_ms);
}

Expected<std::uint64_t> parse_bounded_size(std::string_view text, std::uint64_t lowest,
                                           std::uint64_t highest) {
    if (has_only_digits(text)) {
        return whole_number(lowest, highest)(text);
    }
    // A space at the end is where a unit got lost.
    const Expected<std::uint64_t> bytes = parse_byte_size(text);
    if (!bytes || text.ends_with(' ') || *bytes < lowest || *bytes > highest) {
        return parse_error(fmt::format("{} is not a size from {} to {}", in_quotes(text),
                                       byte_size_text(lowest), byte_size_text(highest)));
    }
    return *bytes;
}

Expected<std::int64_t> parse_duration_or_zero(std::string_view text) {
    for (const std::string_view zero : {"0", "0d", "0h", "0m", "0s", "0ms", "0us", "0ns"}) {
        if (text == zero) {
            return std::int64_t{0};
        }
    }
    const std::optional<std::int64_t> duration_ns = parse_duration(text);
    if (!duration_ns) {
        return parse_error(in_quotes(text) + " is not a duration such as 30m, 24h or 7d, or 0");
    }
    return *duration_ns;
}

}  // namespace cairn::server
