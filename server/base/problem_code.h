// The `code` of an error, as clients and metrics see it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace cairn::server {

enum class Code : std::uint8_t {
    invalid,
    unauthorized,
    forbidden,
    not_found,
    method_not_allowed,
    conflict,
    already_exists,
    too_large,
    uri_too_long,
    unsupported_media_type,
    idempotency_mismatch,
    headers_too_large,
    overloaded,
    unavailable,
    timeout,
    disk_full,
    quota_exceeded,
    internal,  // stays last
};

inline constexpr std::size_t code_count = static_cast<std::size_t>(Code::internal) + 1;

constexpr std::string_view name_of(Code code) {
    switch (code) {
        case Code::invalid:
            return "INVALID";
        case Code::unauthorized:
            return "UNAUTHORIZED";
        case Code::forbidden:
            return "FORBIDDEN";
        case Code::not_found:
            return "NOT_FOUND";
        case Code::method_not_allowed:
            return "METHOD_NOT_ALLOWED";
        case Code::conflict:
            return "CONFLICT";
        case Code::already_exists:
            return "ALREADY_EXISTS";
        case Code::too_large:
            return "TOO_LARGE";
        case Code::uri_too_long:
            return "URI_TOO_LONG";
        case Code::unsupported_media_type:
            return "UNSUPPORTED_MEDIA_TYPE";
        case Code::idempotency_mismatch:
            return "IDEMPOTENCY_MISMATCH";
        case Code::headers_too_large:
            return "HEADERS_TOO_LARGE";
        case Code::overloaded:
            return "OVERLOADED";
        case Code::unavailable:
            return "UNAVAILABLE";
        case Code::timeout:
            return "TIMEOUT";
        case Code::disk_full:
            return "DISK_FULL";
        case Code::quota_exceeded:
            return "QUOTA_EXCEEDED";
        case Code::internal:
            break;
    }
    return "INTERNAL";
}

}  // namespace cairn::server
