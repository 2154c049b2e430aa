// How long a member has to be well before it gets leaders.
#include "server/node/peers/leader_balancer.h"

#include <doctest/doctest.h>

namespace {

using namespace cairn::server;

TEST_CASE("probation: it grows with each relapse, and ends after a long time without one") {
    std::int64_t now_ns = 0;
    Probation probation(now_ns);
    const auto seconds_after_failure = [&] {
        int seconds = 0;
        for (probation.observe(false, now_ns); !probation.is_over(); ++seconds) {
            probation.observe(true, now_ns += ns_per_s);
        }
        return seconds;
    };
    for (const int seconds : {3, 10, 20, 40, 80, 80}) {
        CHECK(seconds_after_failure() == seconds);
    }
    probation.observe(true, now_ns += Probation::forgiven_ns);
    CHECK(seconds_after_failure() == 10);
}

}  // namespace
