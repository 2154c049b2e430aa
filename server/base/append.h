// Appends several short texts and numbers to a string, as fast as one of them.
#pragma once

#include <array>
#include <charconv>
#include <concepts>
#include <cstddef>
#include <string>
#include <string_view>

namespace cairn::server {

namespace append_detail {

constexpr std::size_t digits_max = 20;

inline std::size_t bytes_max(std::string_view text) {
    return text.size();
}
inline std::size_t bytes_max(std::unsigned_integral auto /*number*/) {
    return digits_max;
}

// Most texts are literals, which need no call once their size is known.
[[gnu::always_inline]] inline char* write(std::string_view text, char* out) {
    return std::char_traits<char>::copy(out, text.data(), text.size()) + text.size();
}
inline char* write(std::unsigned_integral auto number, char* out) {
    return std::to_chars(out, out + digits_max, number).ptr;
}

}  // namespace append_detail

// Each part is a text, or an unsigned number to write in decimal. `out` has room for them, with 20
// bytes for a number. Returns the end of what was written.
template <class... Parts>
[[gnu::always_inline]] inline char* write_parts(char* out, const Parts&... parts) {
    ((out = append_detail::write(parts, out)), ...);
    return out;
}

// Like write_parts(). No part may point into `out`.
template <class... Parts>
[[gnu::always_inline]] inline void append_all(std::string& out, const Parts&... parts) {
    std::array<char, 256> buffer;
    const std::size_t bytes_max = (append_detail::bytes_max(parts) + ...);
    if (bytes_max <= buffer.size()) {
        out.append(buffer.data(), write_parts(buffer.data(), parts...) - buffer.data());
        return;
    }
    const std::size_t before = out.size();
    out.resize_and_overwrite(before + bytes_max, [&](char* data, std::size_t /*size*/) {
        return write_parts(data + before, parts...) - data;
    });
}

}  // namespace cairn::server
