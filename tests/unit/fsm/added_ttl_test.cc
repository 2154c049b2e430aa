#include <doctest/doctest.h>

#include "tests/unit/fsm/teams.h"

namespace cairn::fsm::test {

TEST_CASE("touch: only the first TTL is an event, once all members know such events") {
    for (const Version version : {ttl_events_version - 1, ttl_events_version}) {
        Teams teams({}, version);
        const Index index = teams.set(admin, "a", 1).index;
        REQUIRE(teams.run(admin, Operations().touch("a", 10)) == Status::ok);
        REQUIRE(teams.run(admin, Operations().touch("a", 20)) == Status::ok);
        teams.reload();
        CHECK(teams.machine.history().size_after({index}) ==
              (version == ttl_events_version ? 1 : 0));
        CHECK(teams.machine.revision() == index);
    }
}

}  // namespace cairn::fsm::test
