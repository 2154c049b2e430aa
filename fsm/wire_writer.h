// Writes the fields of a protobuf message straight from their sources, with the same bytes as
// protobuf's classes. Those would copy each value once more, also just to tell its size.
//
// Pure functions for any thread. Each appends one field to `out`, unless that is null, and returns
// its size. All fields have numbers from 1 to 15.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include <google/protobuf/io/coded_stream.h>

#include "fsm/wire_format.h"

namespace cairn::fsm {

// Out of line, so that the functions below become plain sums if `out` is null.
[[gnu::noinline]] inline void append_tag_and_varint(int tag, std::uint64_t value,
                                                    std::string& out) {
    out += static_cast<char>(tag);
    append_varint(value, out);
}

// For a number that is written even if it is 0.
inline std::size_t append_tagged_varint(int tag, std::uint64_t value, std::string* out) {
    if (out != nullptr) {
        append_tag_and_varint(tag, value, *out);
    }
    return 1 + google::protobuf::io::CodedOutputStream::VarintSize64(value);
}

// Appends only what comes before the content of a message, but the size includes the content.
inline std::size_t append_field_head(int number, std::size_t content_bytes, std::string* out) {
    return append_tagged_varint(number << 3 | 2, content_bytes, out) + content_bytes;
}

// The next three leave out defaults, as protobuf does.
inline std::size_t append_number_field(int number, std::uint64_t value, std::string* out) {
    return value == 0 ? 0 : append_tagged_varint(number << 3, value, out);
}

inline std::size_t append_fixed64_field(int number, std::uint64_t value, std::string* out) {
    if (value != 0 && out != nullptr) {
        *out += static_cast<char>(number << 3 | 1);
        for (unsigned shift = 0; shift < 64; shift += 8) {
            *out += static_cast<char>(value >> shift);
        }
    }
    return value == 0 ? 0 : 1 + sizeof value;
}

inline std::size_t append_bytes_field(int number, std::string_view value, std::string* out) {
    if (value.empty()) {
        return 0;
    }
    const std::size_t bytes = append_field_head(number, value.size(), out);
    if (out != nullptr) {
        *out += value;
    }
    return bytes;
}

// `append_content(out)` is like the functions here. It is called for the size first.
template <class AppendContent>
std::size_t append_message_field(int number, const AppendContent& append_content,
                                 std::string* out) {
    const std::size_t bytes = append_field_head(number, append_content(nullptr), out);
    if (out != nullptr) {
        append_content(out);
    }
    return bytes;
}

}  // namespace cairn::fsm
