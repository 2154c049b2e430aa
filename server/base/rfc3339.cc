#include "server/base/rfc3339.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <iterator>

#include <spdlog/fmt/fmt.h>

namespace cairn::server {
namespace {

// These remove what they have read from the front of `text`.

bool take_one_of(std::string_view& text, std::string_view letters) {
    const bool is_there = !text.empty() && letters.contains(text.front());
    text.remove_prefix(is_there ? 1 : 0);
    return is_there;
}

// In `form`, 0 stands for a digit.
template <std::size_t count>
std::optional<std::array<int, count>> take_numbers(std::string_view& text, std::string_view form) {
    std::array<int, count> numbers{};
    std::size_t part = 0;
    for (const char wanted : form) {
        const char letter = text.empty() ? '\0' : text.front();
        if (!take_one_of(text, wanted == '0' ? "0123456789" : std::string_view(&wanted, 1))) {
            return std::nullopt;
        }
        if (wanted == '0') {
            numbers.at(part) = 10 * numbers.at(part) + (letter - '0');
        } else {
            ++part;
        }
    }
    return numbers;
}

std::optional<std::int64_t> take_fraction_ns(std::string_view& text) {
    if (!take_one_of(text, ".")) {
        return 0;
    }
    const std::string_view digits = text.substr(0, text.find_first_not_of("0123456789"));
    text.remove_prefix(digits.size());
    std::int64_t fraction_ns = 0;
    for (std::size_t i = 0; i < 9; ++i) {
        fraction_ns = 10 * fraction_ns + (i < digits.size() ? digits[i] - '0' : 0);
    }
    return digits.empty() ? std::nullopt : std::optional(fraction_ns);
}

std::optional<std::chrono::minutes> take_offset(std::string_view& text) {
    if (take_one_of(text, "Zz")) {
        return std::chrono::minutes(0);
    }
    const int sign = text.starts_with('-') ? -1 : 1;
    const auto numbers = take_one_of(text, "+-") ? take_numbers<2>(text, "00:00") : std::nullopt;
    if (!numbers || (*numbers)[0] > 23 || (*numbers)[1] > 59) {
        return std::nullopt;
    }
    return std::chrono::minutes(sign * (60 * (*numbers)[0] + (*numbers)[1]));
}

}  // namespace

void append_rfc3339(std::int64_t utc_ns, std::string& out) {
    // 64 bits of nanoseconds end in 2262, so only the lower limit matters.
    const std::chrono::milliseconds since_epoch(std::max<std::int64_t>(utc_ns, 0) / 1'000'000);
    const auto days = std::chrono::floor<std::chrono::days>(since_epoch);
    const std::chrono::year_month_day date{std::chrono::sys_days(days)};
    const std::chrono::hh_mm_ss time(since_epoch - days);
    fmt::format_to(std::back_inserter(out), "{:04}-{:02}-{:02}T{:02}:{:02}:{:02}.{:03}Z",
                   static_cast<int>(date.year()), static_cast<unsigned>(date.month()),
                   static_cast<unsigned>(date.day()), time.hours().count(), time.minutes().count(),
                   time.seconds().count(), time.subseconds().count());
}

std::string rfc3339_text(std::int64_t utc_ns) {
    std::string text;
    append_rfc3339(utc_ns, text);
    return text;
}

std::optional<std::int64_t> parse_rfc3339(std::string_view text) {
    const auto date_numbers = take_numbers<3>(text, "0000-00-00");
    const bool has_separator = take_one_of(text, "Tt ");
    const auto time_numbers = take_numbers<3>(text, "00:00:00");
    const std::optional<std::int64_t> fraction_ns = take_fraction_ns(text);
    const std::optional<std::chrono::minutes> offset = take_offset(text);
    if (!date_numbers || !has_separator || !time_numbers || !fraction_ns || !offset ||
        !text.empty()) {
        return std::nullopt;
    }
    const auto [year, month, day] = *date_numbers;
    const auto [hours, minutes, seconds] = *time_numbers;
    const std::chrono::year_month_day date{std::chrono::year(year),
                                           std::chrono::month(static_cast<unsigned>(month)),
                                           std::chrono::day(static_cast<unsigned>(day))};
    if (!date.ok() || hours > 23 || minutes > 59 || seconds > 60) {  // 60: a leap second
        return std::nullopt;
    }
    const std::chrono::seconds time = std::chrono::sys_days(date).time_since_epoch() +
                                      std::chrono::hours(hours) + std::chrono::minutes(minutes) +
                                      std::chrono::seconds(seconds) - *offset;
    std::int64_t time_ns = 0;
    if (__builtin_mul_overflow(time.count(), std::nano::den, &time_ns) ||
        __builtin_add_overflow(time_ns, *fraction_ns, &time_ns)) {
        return time.count() < 0 ? INT64_MIN : INT64_MAX;
    }
    return time_ns;
}

}  // namespace cairn::server
