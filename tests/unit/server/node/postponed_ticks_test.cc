// Which ticks a node lets its driver postpone, and when it asks for them.
#include <doctest/doctest.h>

#include "server/node/node_host.h"
#include "tests/unit/server/support/replica_group.h"
#include "tests/unit/server/support/replica_testing.h"

namespace cairn::server::test {

TEST_CASE("postponed ticks: the node asks for them before each kind of input") {
    Member* follower = nullptr;
    std::vector<raft::Term> terms;  // at each call
    NodeOptions options;
    options.before_input = [&] {
        terms.push_back(follower != nullptr ? follower->core().term() : 0);
    };
    Group group(3, false, options);
    follower = &group.follower();
    const raft::Term term = follower->core().term();
    const raft::NodeId peer = group.leader()->core().id();
    raft::AppendEntries append;
    append.header = {follower->core().options().group, peer, follower->core().id(), term + 1,
                     follower->configuration().founding_id};

    terms.clear();
    follower->host.on_message(append);
    REQUIRE(follower->core().term() == term + 1);
    CHECK(terms == std::vector{term});
    follower->host.on_application(peer, "");
    follower->host.on_receiving(peer, true);
    follower->host.on_peer_disconnected(peer);
    follower->host.on_peer_connected(peer);
    follower->submit(Get{.name = "a"});
    CHECK(terms.size() == 6);
}

TEST_CASE("postponed ticks: an idle node has some, but none after a write or before an expiry") {
    Group group(1);
    Member& node = *group.leader();
    const auto most_within = [&](std::int64_t duration_ns) {
        int most = 0;
        for (; duration_ns > 0; duration_ns -= 10 * ms) {
            group.pass(10 * ms);
            most = std::max(most, node.host.postponable_ticks(4, 10 * ms));
        }
        return most;
    };
    REQUIRE(most_within(2000 * ms) > 0);
    node.submit(Write{.command = set_command("a", "x", 3000 * ms)});
    group.settle();
    const raft::Index written = node.core().commit_index();
    CHECK(most_within(900 * ms) == 0);
    CHECK(most_within(2000 * ms) > 0);
    // A tick that waits must never be the one that proposes the expiry.
    for (int round = 0; round < 100; ++round) {
        const raft::Index before = node.core().log().last_index();
        group.pass(node.host.postponable_ticks(4, 10 * ms) * 10 * ms);
        REQUIRE(node.core().log().last_index() == before);
        group.pass(10 * ms);
    }
    CHECK(node.core().commit_index() > written);
}

}  // namespace cairn::server::test
