// A moment in the past of a store, as people write it. Plain values and functions, for any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/base/expected.h"

namespace cairn::server {

// Right after a log entry, or a time.
struct Moment {
    std::uint64_t index = 0;
    std::optional<std::int64_t> utc_ns = {};  // then `index` means nothing
    std::optional<std::int64_t> ago_ns = {};  // set too if the time was given as a duration
    bool is_whole_second = false;             // it covers the second that ends at `utc_ns`

    // The beginning of a whole second, otherwise `utc_ns`.
    std::int64_t earliest_ns() const;
    // The index, or the time in RFC 3339 with all its digits, for parse_moment(). A whole second
    // has ten nines as its fraction, which any other reader takes for the end of that second.
    std::string text() const;
    friend bool operator==(const Moment&, const Moment&) = default;
};

// An index, a time of RFC 3339, or a duration before `now_utc_ns`. Times are shown in whole
// milliseconds, so such a time means the end of its millisecond. None if it is something else.
std::optional<Moment> parse_moment(std::string_view text, std::int64_t now_utc_ns);

bool is_duration_moment(std::string_view text);

// The message with which a command that changes or erases data refuses a moment. `index` is what
// the stamps say (server/history/timeline.h).
std::string doubtful_moment_text(std::uint64_t index, std::uint64_t other_index);

// For the command line: also "14:05", "14:05:30", "2026-12-26" and "2026-12-26 14:05" in the local
// time zone. A time without a date is the last one before `now_utc_ns`. It also reads
// what local_time_text() writes. Those with seconds cover that whole second, so a printed time
// includes its change. None if it is something else. A well-formed local time is an error if the
// time zone is unknown, or skips or repeats that time.
Expected<std::optional<Moment>> parse_local_moment(std::string_view text, std::int64_t now_utc_ns);

// Reads only what local_time_text() writes, which has its offset from UTC.
std::optional<Moment> parse_printed_time(std::string_view text);

// "2026-12-26 14:05:00 +0100", or "2026-12-26 14:05:00.250 +0100" with milliseconds.
std::string local_time_text(std::int64_t utc_ns, bool with_ms = false);

}  // namespace cairn::server
