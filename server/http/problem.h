// Errors as application/problem+json (RFC 9457), with a `code` for programs and a `detail` for
// people.
//
// Pure functions for any thread. `detail` may contain anything that a client sent.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/http/http_types.h"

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
    internal,
};

inline constexpr std::size_t code_count = 17;

// Whether a failed write was applied.
enum class Outcome : std::uint8_t { none, not_applied, unknown };

struct ProblemExtras {
    int status = 0;  // 0: the code's own
    Outcome outcome = Outcome::none;
    std::optional<std::uint64_t> current_index;  // also becomes the ETag
    std::uint64_t leader = 0;                    // 0: left out
    int retry_after_s = 0;                       // 0: left out
    std::string_view allow;                      // empty: left out
    std::string_view failed;  // operations of a transaction, as JSON; empty: left out
};

int status_of(Code code);
std::string_view name_of(Code code);  // "NOT_FOUND"

// Makes `response` the error; keeps its close and head_only.
[[gnu::cold]] void make_problem(Code code, std::string_view detail, const ProblemExtras& extras,
                                HttpResponse& response);

[[gnu::cold]] HttpResponse problem(Code code, std::string_view detail,
                                   const ProblemExtras& extras = {});

// The response to a head that the gate refused. Ends the connection.
HttpResponse refusal_response(int status, std::string_view detail);

// Adds the header ETag: "42", with the quotes.
void set_entity_tag(std::uint64_t index, HttpResponse& response);

// At most 64 bytes of what a client sent, in quotes, for a detail.
std::string shown(std::string_view text);

}  // namespace cairn::server
