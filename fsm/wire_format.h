// Writes the parts of a serialized protobuf message, and finds fields in one without parsing or
// copying the others. See protobuf.dev/programming-guides/encoding.
//
// Pure functions for any thread. Any bytes may come in; the results are views of them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace cairn::fsm {

struct Field {
    int number = 0;          // 0: there is none, or it is malformed
    std::string_view bytes;  // empty for a varint
    std::uint64_t varint = 0;
};

inline void append_varint(std::uint64_t number, std::string& out) {
    for (; number >= 0x80; number >>= 7U) {
        out += static_cast<char>(number | 0x80U);
    }
    out += static_cast<char>(number);
}

// With its size in front.
inline void append_text(std::string_view text, std::string& out) {
    append_varint(text.size(), out);
    out += text;
}

inline std::optional<std::uint64_t> take_varint(std::string_view& rest) {
    std::uint64_t number = 0;
    for (unsigned shift = 0; shift < 64 && !rest.empty(); shift += 7) {
        const auto part = static_cast<unsigned char>(rest.front());
        rest.remove_prefix(1);
        number |= std::uint64_t{part & 0x7fU} << shift;
        if (part < 0x80) {
            return number;
        }
    }
    return std::nullopt;
}

// Removes the first field from `rest`.
inline Field take_field(std::string_view& rest) {
    enum WireType : std::uint8_t { varint = 0, fixed64 = 1, with_length = 2 };
    const std::optional<std::uint64_t> tag = take_varint(rest);
    if (!tag) {
        return {};
    }
    const std::uint64_t type = *tag & 7U;
    std::optional<std::uint64_t> size;
    std::optional<std::uint64_t> value;
    if (type == with_length) {
        size = take_varint(rest);
    } else if (type == fixed64) {
        size = sizeof(std::uint64_t);
    } else if (type == varint) {
        value = take_varint(rest);
        size = value ? std::optional<std::uint64_t>(0) : std::nullopt;
    }
    if (!size || *size > rest.size()) {
        return {};
    }
    const Field field{static_cast<int>(*tag >> 3U), rest.substr(0, *size), value.value_or(0)};
    rest.remove_prefix(*size);
    return field;
}

inline Field first_field(std::string_view message) {
    return take_field(message);
}

inline Field find_field(std::string_view message, int number) {
    Field field = take_field(message);
    while (field.number != 0 && field.number != number) {
        field = take_field(message);
    }
    return field;
}

}  // namespace cairn::fsm
