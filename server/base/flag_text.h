// Recognizes the values that are switches and percentages as feature flags. Pure functions.
#pragma once

#include <algorithm>
#include <charconv>
#include <optional>
#include <string>
#include <string_view>

namespace cairn::server {

inline constexpr std::string_view default_flag_folder = "flags/";

// Flags come from files too, which editors give a byte order mark and a final newline.
inline std::string_view flag_text(std::string_view bytes) {
    constexpr std::string_view mark = "\xef\xbb\xbf";
    constexpr std::string_view space = " \t\n\v\f\r";
    bytes.remove_prefix(bytes.starts_with(mark) ? mark.size() : 0);
    bytes.remove_prefix(std::min(bytes.find_first_not_of(space), bytes.size()));
    return bytes.substr(0, bytes.find_last_not_of(space) + 1);
}

inline std::optional<unsigned> flag_percentage(std::string_view text) {
    unsigned percent = 0;
    const bool is_valid =
        text.ends_with('%') &&
        std::from_chars(text.data(), text.data() + text.size(), percent).ec == std::errc() &&
        percent <= 100 && text == std::to_string(percent) + '%';
    return is_valid ? std::optional(percent) : std::nullopt;
}

inline std::optional<bool> flag_switch(std::string_view text) {
    const bool is_on = text == "true" || text == "True" || text == "TRUE";
    const bool is_off = text == "false" || text == "False" || text == "FALSE";
    return is_on || is_off ? std::optional(is_on) : std::nullopt;
}

}  // namespace cairn::server
