// Counters: values that are a signed 64-bit integer in decimal. An add is a put whose content the
// state machine works out. Since cluster version 26. Plain functions, for any thread.
#pragma once

#include <charconv>
#include <cstdint>
#include <optional>
#include <string_view>

namespace cairn::fsm {

struct Addition {
    std::int64_t by = 0;
    // The sum must be in this range, which includes its ends.
    std::int64_t min = INT64_MIN;
    std::int64_t max = INT64_MAX;
};

// Accepts only digits, and a minus sign before them.
inline std::optional<std::int64_t> parse_counter(std::string_view text) {
    std::int64_t number = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    return error == std::errc() && end == text.data() + text.size() ? std::optional(number)
                                                                    : std::nullopt;
}

}  // namespace cairn::fsm
