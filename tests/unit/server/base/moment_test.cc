#include "server/base/moment.h"

#include <array>
#include <string>

#include <doctest/doctest.h>

#include "server/base/duration.h"

namespace cairn::server {
namespace {

constexpr std::int64_t sample_minute_ns = 1'798'290'300 * ns_per_s;  // 2026-12-26T13:05:00Z

// Requires that the last instant which the text includes is `last_ns` after the sample minute, both
// for the command and for the node to which it passes the moment.
void check_end_of_moment(const std::string& text, std::int64_t last_ns) {
    INFO(text);
    const auto parsed = parse_local_moment(text, sample_minute_ns);
    REQUIRE(parsed.has_value());
    const Moment moment = parsed->value_or(Moment());
    CHECK(moment.utc_ns.value_or(0) - sample_minute_ns == last_ns);
    const Moment passed = parse_moment(moment.text(), 0).value_or(Moment());
    CHECK(passed.utc_ns == moment.utc_ns);
    CHECK(passed.earliest_ns() == moment.earliest_ns());
}

TEST_CASE("moment: each spelling of a time ends where its precision says") {
    struct Row {
        const char* text;
        std::int64_t last_ns;
    };
    for (const auto& [text, last_ns] : std::to_array<Row>({
             {"2026-12-26T13:05:00Z", 999'999},
             {"2026-12-26T13:05:00.250Z", 250'999'999},
             {"2026-12-26T14:05:00.250+01:00", 250'999'999},
             {"2026-12-26T13:05:00.250000001Z", 250'000'001},
             {"2026-12-26T13:05:00.9999999999Z", 999'999'999},
             {"2026-12-26 14:05:00 +0100", 999'999'999},
             {"2026-12-26 14:05:00.000 +0100", 999'999},
             {"2026-12-26 14:05:00.250 +0100", 250'999'999},
             {"2026-12-26 08:05:07.250 -0500", 7'250'999'999},
             {"2026-12-26 18:35:07 +0530", 7'999'999'999},
         })) {
        check_end_of_moment(text, last_ns);
    }
}

TEST_CASE("moment: a printed time includes its change, and none that is printed as later") {
    for (const std::int64_t change_ns :
         std::to_array<std::int64_t>({0, 1, 999'999, 1'000'000, 123'456'789, 59'999'999'999})) {
        for (const std::int64_t unit_ns : {ns_per_ms, ns_per_s}) {
            const std::string text =
                local_time_text(sample_minute_ns + change_ns, unit_ns == ns_per_ms);
            const std::int64_t last_ns = change_ns - change_ns % unit_ns + unit_ns - 1;
            check_end_of_moment(text, last_ns);
            // Without its offset, a time with seconds means the same in the local time zone.
            if (unit_ns == ns_per_s) {
                check_end_of_moment(text.substr(0, text.rfind(' ')), last_ns);
            }
        }
    }
}

}  // namespace
}  // namespace cairn::server
