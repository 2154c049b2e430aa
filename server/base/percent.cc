#include "server/base/percent.h"

#include <algorithm>
#include <charconv>
#include <cstdint>

#include "server/base/find_byte.h"

namespace cairn::server {
namespace {

constexpr std::size_t parameters_max = 16;

bool decode(std::string_view text, bool plus_is_space, std::string& out) {
    const std::size_t plain_bytes = find_byte(text, [](auto c) { return c == '%' || c == '+'; });
    out.append(text.data(), plain_bytes);
    for (std::size_t i = plain_bytes; i < text.size(); ++i) {
        if (text[i] != '%') {
            out += text[i] == '+' && plus_is_space ? ' ' : text[i];
            continue;
        }
        const std::string_view digits = text.substr(i + 1, 2);
        const char* end = digits.data() + digits.size();
        std::uint8_t byte = 0;
        const std::from_chars_result read = std::from_chars(digits.data(), end, byte, 16);
        if (digits.size() != 2 || read.ec != std::errc() || read.ptr != end) {
            return false;
        }
        out += static_cast<char>(byte);
        i += 2;
    }
    return true;
}

bool is_unreserved(char c) {
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '-' ||
           c == '.' || c == '_' || c == '~';
}

}  // namespace

bool percent_decode(std::string_view text, std::string& out) {
    return decode(text, false, out);
}

void percent_encode_path(std::string_view text, std::string& out) {
    constexpr std::string_view digits = "0123456789ABCDEF";
    for (char c : text) {
        if (is_unreserved(c) || c == '/') {
            out += c;
            continue;
        }
        const auto byte = static_cast<unsigned char>(c);
        out += '%';
        out += digits[byte >> 4];
        out += digits[byte & 15];
    }
}

bool parse_query(std::string_view query, std::vector<QueryParameter>& parameters,
                 std::string& error) {
    parameters.clear();
    while (!query.empty()) {
        const auto end = std::min(query.find('&'), query.size());
        const auto part = query.substr(0, end);
        query.remove_prefix(std::min(end + 1, query.size()));
        if (part.empty()) {
            continue;  // "a=1&&b=2", "a=1&"
        }
        const auto equals = std::min(part.find('='), part.size());
        QueryParameter parameter;
        if (!decode(part.substr(0, equals), true, parameter.name) ||
            !decode(part.substr(std::min(equals + 1, part.size())), true, parameter.value)) {
            error = "The query contains a '%' without two hexadecimal digits; write % as %25.";
            return false;
        }
        if (parameter.name.empty()) {
            error = "The query has a parameter without a name.";
            return false;
        }
        if (parameters.size() == parameters_max) {
            error = "The query has more than " + std::to_string(parameters_max) + " parameters.";
            return false;
        }
        if (std::any_of(parameters.begin(), parameters.end(),
                        [&](const auto& other) { return other.name == parameter.name; })) {
            error = "The query has the parameter \"" + parameter.name + "\" more than once.";
            return false;
        }
        parameters.push_back(std::move(parameter));
    }
    return true;
}

std::pair<std::string_view, std::string_view> split_target(std::string_view target) {
    const std::string_view path = target.substr(0, target.find('?'));
    return {path, target.substr(std::min(path.size() + 1, target.size()))};
}

}  // namespace cairn::server
