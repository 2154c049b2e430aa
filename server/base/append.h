// Appends several texts and numbers to a string.
#pragma once

#include <concepts>
#include <string>
#include <string_view>

namespace cairn::server {

inline void append_one(std::string_view text, std::string& out) {
    out += text;
}

void append_one(std::unsigned_integral auto number, std::string& out) {
    out += std::to_string(number);
}

// Each part is a text, or an unsigned number to write in decimal. No part may point into `out`.
template <class... Parts>
void append_all(std::string& out, const Parts&... parts) {
    (append_one(parts, out), ...);
}

}  // namespace cairn::server
