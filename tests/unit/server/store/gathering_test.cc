#include "server/store/gathering.h"

#include <doctest/doctest.h>

namespace {

using cairn::server::Gathering;
using Round = Gathering::Round;

constexpr std::int64_t start_ns = 1'000'000'000;

Gathering after_answers(int count) {
    Gathering gathering;
    gathering.enable();
    for (int i = 0; i < count; ++i) {
        gathering.on_answered(0, start_ns);
    }
    return gathering;
}

TEST_CASE("gathering: a single client never waits") {
    Gathering gathering = after_answers(0);
    for (std::int64_t now_ns = start_ns; now_ns < start_ns + 10; ++now_ns) {
        CHECK_FALSE(gathering.holds(1, Round::over, now_ns));
        CHECK(gathering.until_ns() == INT64_MAX);
        gathering.on_answered(0, now_ns);
    }
}

TEST_CASE("gathering: a round begins as soon as the answered clients are back") {
    Gathering gathering = after_answers(3);
    CHECK_FALSE(gathering.holds(0, Round::over, start_ns));
    CHECK(gathering.holds(1, Round::over, start_ns + 1));
    CHECK(gathering.holds(2, Round::over, start_ns + 2));
    CHECK_FALSE(gathering.holds(3, Round::over, start_ns + 3));
    CHECK_FALSE(gathering.holds(1, Round::over, start_ns + 4));
}

TEST_CASE("gathering: clients that don't come back are waited for briefly, and not much later") {
    Gathering gathering = after_answers(3);
    CHECK(gathering.holds(1, Round::over, start_ns));
    CHECK(gathering.until_ns() == start_ns + Gathering::client_wait_ns);
    CHECK_FALSE(gathering.holds(1, Round::over, gathering.until_ns()));
    CHECK_FALSE(after_answers(3).holds(1, Round::over, start_ns + Gathering::wait_ns_max));
}

TEST_CASE("gathering: requests that keep coming don't delay the first beyond the limit") {
    Gathering gathering = after_answers(1000);
    std::int64_t now_ns = start_ns;
    for (std::size_t queued = 1; gathering.holds(queued, Round::over, now_ns); ++queued) {
        now_ns += Gathering::client_wait_ns / 3;
    }
    CHECK(now_ns == start_ns + Gathering::wait_ns_max);
}

TEST_CASE("gathering: a slow round doesn't hold up the next") {
    Gathering gathering = after_answers(0);
    CHECK(gathering.holds(1, Round::under_way, start_ns));
    CHECK(gathering.until_ns() == start_ns + Gathering::round_wait_ns);
    CHECK_FALSE(gathering.holds(5, Round::under_way, gathering.until_ns()));
}

TEST_CASE("gathering: it asks for no turn once the requests are gone") {
    Gathering gathering = after_answers(0);
    CHECK(gathering.holds(1, Round::under_way, start_ns));
    CHECK_FALSE(gathering.holds(0, Round::under_way, start_ns + 1));
    CHECK(gathering.until_ns() == INT64_MAX);
}

}  // namespace
