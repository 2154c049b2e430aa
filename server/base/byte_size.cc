#include "server/base/byte_size.h"

#include <array>
#include <charconv>
#include <cmath>

#include <boost/algorithm/string/case_conv.hpp>

#include "server/base/optional_whitespace.h"
#include "server/base/printable.h"

namespace cairn::server {
namespace {

// 0 if it is none.
double bytes_of_unit(std::string_view text) {
    std::string unit = boost::to_lower_copy(std::string(text));
    if (unit.ends_with('b')) {
        unit.pop_back();
    }
    if (unit.empty()) {
        return 1;
    }
    const std::size_t place = std::string_view("kmgt").find(unit.front());
    const bool is_binary = unit.substr(1) == "i";
    if (place == std::string_view::npos || (unit.size() > 1 && !is_binary)) {
        return 0;
    }
    return std::pow(is_binary ? 1024.0 : 1000.0, static_cast<double>(place + 1));
}

}  // namespace

Expected<std::uint64_t> parse_byte_size(std::string_view text) {
    double number = 0;
    const char* const end = text.data() + text.size();
    const auto read = std::from_chars(text.data(), end, number, std::chars_format::fixed);
    const double unit = bytes_of_unit(trim(std::string_view(read.ptr, end)));
    const double bytes = std::round(number * unit);
    const bool is_in_range = bytes >= 1 && bytes <= static_cast<double>(byte_size_max);
    if (read.ec != std::errc() || !is_in_range || (unit == 1 && bytes != number)) {
        return parse_error(in_quotes(text) +
                           " is not a positive size such as 1000000, 50MB or 2GiB");
    }
    return static_cast<std::uint64_t>(bytes);
}

std::string byte_size_text(std::uint64_t bytes) {
    constexpr auto units = std::to_array<const char*>({" KiB", " MiB", " GiB", " TiB", " PiB"});
    if (bytes < 1024) {
        return std::to_string(bytes) + " B";
    }
    double number = static_cast<double>(bytes) / 1024;
    std::size_t unit = 0;
    for (; number >= 1023.95 && unit + 1 < units.size(); ++unit) {
        number /= 1024;
    }
    const std::int64_t tenths = std::llround(number * 10);
    return std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) + units.at(unit);
}

}  // namespace cairn::server
