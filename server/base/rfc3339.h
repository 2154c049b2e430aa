// Times as people read them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace cairn::server {

// Appends "2026-01-02T03:04:05.678Z" for nanoseconds since 1970 in UTC. Rounds down, so that an
// expiry is never shown too late. Times before 1970 become 1970.
void append_rfc3339(std::int64_t utc_ns, std::string& out);
std::string rfc3339_text(std::int64_t utc_ns);

// Any time of RFC 3339, also with a space for the T. None if it isn't one. Times before 1677 and
// after 2262 become the smallest and the largest number.
std::optional<std::int64_t> parse_rfc3339(std::string_view text);

}  // namespace cairn::server
