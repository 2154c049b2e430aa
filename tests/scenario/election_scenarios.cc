// Elections: when a leader stays, steps down or is replaced. PreVote and CheckQuorum (paper §5.2;
// thesis §6.2, §9.6).

#include <doctest/doctest.h>

#include "tests/support/core_cluster.h"

namespace {

using namespace cairn::raft;
using namespace cairn::raft::testing;

TEST_CASE("election: a cluster elects one leader, whom all follow") {
    for (std::uint64_t seed = 0; seed < 50; ++seed) {
        CAPTURE(seed);
        ClusterOptions options;
        options.nodes = 3 + seed % 3;
        options.core.random_seed = seed;
        CoreCluster cluster(options);
        cluster.run(200);
        const NodeId leader = cluster.leader();
        REQUIRE(leader != 0);
        for (const NodeId id : cluster.ids()) {
            CHECK(cluster.core(id).leader_id() == leader);
            CHECK(cluster.core(id).term() == cluster.core(leader).term());
            CHECK(cluster.core(id).is_leader() == (id == leader));
            CHECK(cluster.core(id).commit_index() == 1);  // the no-op
        }
    }
}

TEST_CASE("election: without a fault the leader stays") {
    CoreCluster cluster;
    REQUIRE(cluster.elect(1));
    const Term term = cluster.core(1).term();
    cluster.run(300);
    CHECK(cluster.leader() == 1);
    CHECK(cluster.core(2).term() == term);
    CHECK(cluster.core(2).statistics().elections_started == 0);
}

TEST_CASE("election: a leader that closes all its connections is replaced soon") {
    CoreCluster cluster;
    REQUIRE(cluster.elect(1));
    cluster.run(5);
    cluster.crash(1);
    cluster.core(2).peer_unreachable(1);
    cluster.core(3).peer_unreachable(1);
    cluster.run(cluster.core(2).options().election_timeout_ticks / 2 + 1);
    CHECK((cluster.core(2).is_leader() || cluster.core(3).is_leader()));
}

TEST_CASE("election: a leader that lost one connection stays") {
    CoreCluster cluster;
    REQUIRE(cluster.elect(1));
    const Term term = cluster.core(1).term();
    for (int i = 0; i < 100; ++i) {
        cluster.cut(1, 2);
        cluster.core(1).peer_unreachable(2);
        cluster.core(2).peer_unreachable(1);
        cluster.run(cluster.core(2).options().election_timeout_ticks / 2);
        cluster.heal();
        cluster.run(2);
    }
    CHECK(cluster.core(1).is_leader());
    CHECK(cluster.core(1).term() == term);
}

TEST_CASE("election: while a message arrives that takes long, nobody counts as silent") {
    CoreCluster cluster;
    REQUIRE(cluster.elect(1));
    const Term term = cluster.core(1).term();
    const ProposeResult proposed = cluster.propose(1, "large");
    // It is on its way to the others, and before all that the leader sends later.
    cluster.hold_if([](const Message& message) { return header_of(message).from == 1; });
    const int timeout = cluster.core(1).options().election_timeout_ticks;
    for (int i = 0; i < 10 * timeout; ++i) {
        cluster.core(2).peer_is_sending(1, true);
        cluster.core(3).peer_is_sending(1, true);
        cluster.run(1);
    }
    CHECK(cluster.leader() == 1);
    CHECK(cluster.core(1).commit_index() < proposed.first_index);
    cluster.heal();
    cluster.release_held();
    cluster.settle();
    CHECK(cluster.core(1).term() == term);
    CHECK(cluster.core(1).commit_index() == proposed.first_index);
    // A follower that sends something as large has its heartbeats' answers wait behind it.
    cluster.hold_if([](const Message& message) { return header_of(message).to == 1; });
    for (int i = 0; i < 10 * timeout; ++i) {
        cluster.core(1).peer_is_sending(2, false);
        cluster.run(1);
    }
    CHECK(cluster.core(1).is_leader());
    CHECK(cluster.core(1).term() == term);
    // When nothing more comes, it is over; what doesn't come from a leader is no sign of one.
    for (int i = 0; i < 2 * timeout; ++i) {
        cluster.core(2).peer_is_sending(1, false);
        cluster.run(1);
    }
    CHECK_FALSE(cluster.core(1).is_leader());
    cluster.hold_if([](const Message& message) { return header_of(message).from == 1; });
    for (int i = 0; i < 4 * timeout; ++i) {
        cluster.core(2).peer_is_sending(1, false);
        cluster.core(3).peer_is_sending(1, false);
        cluster.run(1);
    }
    CHECK((cluster.core(2).is_leader() || cluster.core(3).is_leader()));
}

TEST_CASE("election: a single node elects itself and commits, after its disk") {
    ClusterOptions options;
    options.nodes = 1;
    CoreCluster cluster(options);
    cluster.hold_disk(1);
    cluster.tick(1, 2 * cluster.core(1).options().election_timeout_ticks - 1);
    cluster.settle();
    CHECK(cluster.core(1).role() == RoleName::candidate);  // its vote isn't durable yet
    REQUIRE(cluster.persist(1));
    cluster.settle();
    REQUIRE(cluster.core(1).is_leader());
    CHECK(cluster.propose(1, "a").first_index == 2);
    CHECK(cluster.core(1).commit_index() == 0);
    while (cluster.persist(1)) {
        cluster.collect(1);
    }
    cluster.settle();
    CHECK(cluster.core(1).commit_index() == 2);
    CHECK(cluster.applied_commands(1) == std::vector<std::string>{"a"});
    cluster.crash(1);
    cluster.restart(1);
    cluster.release_disk(1);
    cluster.run(30);
    CHECK(cluster.core(1).is_leader());
    CHECK(cluster.applied_commands(1) == std::vector<std::string>{"a"});
}

TEST_CASE("election: a node behind on the log can't disturb with pre-votes") {
    CoreCluster cluster;
    REQUIRE(cluster.elect(1));
    cluster.isolate(3);
    cluster.propose(1, "a");
    cluster.settle();
    REQUIRE(cluster.core(2).log().last_index() == 2);
    const Term term = cluster.core(1).term();
    for (int i = 0; i < 100; ++i) {
        cluster.tick(3);
        cluster.settle();
    }
    CHECK(cluster.core(3).term() == term);  // asking doesn't raise the term
    // Even where nobody hears a leader it gets no pre-vote from a longer log.
    cluster.heal();
    cluster.crash(1);
    CHECK_FALSE(cluster.elect(3));
    CHECK(cluster.core(3).term() == term);
    CHECK(cluster.core(2).term() == term);
    CHECK(cluster.elect(2));
}

TEST_CASE("election: an up-to-date node can win once the leader is gone") {
    CoreCluster cluster;
    REQUIRE(cluster.elect(1));
    cluster.propose(1, "a");
    cluster.settle();
    cluster.crash(1);
    REQUIRE(cluster.elect(3));
    CHECK(cluster.core(3).commit_index() == 3);
    CHECK(cluster.applied_commands(2) == std::vector<std::string>{"a"});
}

TEST_CASE("election: an isolated leader steps down and its uncommitted writes never surface") {
    CoreCluster cluster;
    REQUIRE(cluster.elect(1));
    cluster.propose(1, "kept");
    cluster.run(3);
    cluster.isolate(1);
    REQUIRE(cluster.propose(1, "lost").error == ProposeError::none);
    // The check looks at whole periods, so it takes more than one timeout and at most two.
    int ticks = 0;
    while (cluster.core(1).is_leader() && ticks < 100) {
        cluster.tick(1);
        cluster.collect(1);
        cluster.persist(1);
        ++ticks;
    }
    CHECK(ticks <= 2 * cluster.core(1).options().election_timeout_ticks);
    CHECK(cluster.core(1).statistics().quorum_losses == 1);
    CHECK(cluster.core(1).leader_id() == 0);
    REQUIRE(cluster.elect(2));
    cluster.propose(2, "new");
    cluster.settle();
    cluster.heal();
    cluster.run(50);
    for (const NodeId id : cluster.ids()) {
        CHECK(cluster.applied_commands(id) == std::vector<std::string>{"kept", "new"});
    }
}

TEST_CASE("election: a leader that hears a quorum stays, whichever member is silent") {
    ClusterOptions options;
    options.nodes = 5;
    CoreCluster cluster(options);
    REQUIRE(cluster.elect(1));
    cluster.isolate(4);
    cluster.isolate(5);
    cluster.run(100);
    CHECK(cluster.core(1).is_leader());
    cluster.isolate(3);
    cluster.run(2 * cluster.core(1).options().election_timeout_ticks);
    CHECK_FALSE(cluster.core(1).is_leader());
}

TEST_CASE("election: a node that rejoins with a higher term gets the group to its term") {
    CoreCluster cluster;
    REQUIRE(cluster.elect(1));
    cluster.propose(1, "a");
    cluster.settle();
    cluster.crash(3);
    cluster.start_from(3, {40, 3}, {});
    cluster.run(100);
    const NodeId leader = cluster.leader();
    REQUIRE(leader != 0);
    CHECK(leader != 3);  // its log is behind
    CHECK(cluster.core(leader).term() > 40);
    CHECK(cluster.core(3).leader_id() == leader);
    CHECK(cluster.applied_commands(3) == std::vector<std::string>{"a"});
}

TEST_CASE("election: a stuck candidate with a higher term is freed by the leader's next message") {
    CoreCluster cluster;
    REQUIRE(cluster.elect(1));
    const Term term = cluster.core(1).term();
    // It won the pre-vote of a moment ago, then everybody heard the leader again.
    cluster.cut(3, 1);
    cluster.cut(3, 2);
    cluster.step(TimeoutNow{{1, 1, 3, term}});
    cluster.settle();
    REQUIRE(cluster.core(3).role() == RoleName::candidate);
    REQUIRE(cluster.core(3).term() == term + 1);
    cluster.heal();
    cluster.run(60);
    const NodeId leader = cluster.leader();
    REQUIRE(leader != 0);
    CHECK(cluster.core(leader).term() > term);
    CHECK(cluster.core(3).leader_id() == leader);
}

TEST_CASE("election: a new leader stays although the first replies take longer than the timeout") {
    CoreCluster cluster;
    cluster.hold_if(
        [](const Message& message) { return std::holds_alternative<AppendEntriesReply>(message); });
    REQUIRE(cluster.elect(1));
    cluster.tick(1, cluster.core(1).options().election_timeout_ticks + 1);
    CHECK(cluster.core(1).is_leader());
    cluster.heal();
    cluster.release_held();
    cluster.settle();
    CHECK(cluster.core(1).commit_index() > 0);
}

TEST_CASE("election: after CheckQuorum made the leader step down somebody can win") {
    CoreCluster cluster;
    REQUIRE(cluster.elect(1));
    // Followers hear the leader, the leader doesn't hear them: no lease may lock the group.
    cluster.cut(2, 1);
    cluster.cut(3, 1);
    cluster.run(3 * cluster.core(1).options().election_timeout_ticks);
    CHECK_FALSE(cluster.core(1).is_leader());
    cluster.run(6 * cluster.core(1).options().election_timeout_ticks);
    const NodeId leader = cluster.leader();
    REQUIRE(leader != 0);
    CHECK(leader != 1);
    REQUIRE(cluster.propose(leader, "go").error == ProposeError::none);
    cluster.settle();
    CHECK(cluster.applied_commands(leader) == std::vector<std::string>{"go"});
}

}  // namespace
