// A group whose driver exchanges one heartbeat for many groups.

#include <doctest/doctest.h>

#include "tests/support/core_cluster.h"

namespace {

using namespace cairn::raft;
using namespace cairn::raft::testing;

CoreOptions sharing_options() {
    CoreOptions options = small_options();
    options.shares_heartbeat = true;
    return options;
}

// Node 1 leads.
struct SharingCluster : CoreCluster {
    SharingCluster() : CoreCluster({.core = sharing_options()}) {
        REQUIRE(elect(1));
        run_sharing();
        clear_sent();
    }
    void run_sharing() {
        for (int i = 0; i < 5 * small_options().election_timeout_ticks; ++i) {
            for (const NodeId id : {2, 3}) {
                if (core(id).on_shared_heartbeat(1, core(1).term(), core(1).commit_index())) {
                    core(1).on_shared_heartbeat_reply(id, core(1).term());
                }
            }
            run(1);
        }
    }
};

TEST_CASE("shared heartbeat: an idle group keeps its leader without a message") {
    SharingCluster cluster;
    cluster.run_sharing();
    CHECK(cluster.sent().empty());
    CHECK(cluster.leader() == 1);
}

TEST_CASE("shared heartbeat: without it, the group's own begins before an election does") {
    SharingCluster cluster;
    const Term term = cluster.core(1).term();
    cluster.run(5 * small_options().election_timeout_ticks);
    CHECK(cluster.leader() == 1);
    CHECK(cluster.core(1).term() == term);
}

TEST_CASE("shared heartbeat: a member that has missed an entry and restarted catches up") {
    SharingCluster cluster;
    cluster.crash(3);
    cluster.propose(1, "a");
    cluster.settle();
    cluster.restart(3);
    cluster.run_sharing();
    CHECK(cluster.applied_commands(3) == std::vector<std::string>{"a"});
}

TEST_CASE("shared heartbeat: it neither commits nor names a leader") {
    SharingCluster cluster;
    Core& follower = cluster.core(2);
    const Term term = follower.term();
    const Index commit_index = follower.commit_index();
    CHECK_FALSE(follower.on_shared_heartbeat(3, term, commit_index));
    CHECK_FALSE(follower.on_shared_heartbeat(1, term + 1, commit_index));
    CHECK_FALSE(follower.on_shared_heartbeat(1, term, commit_index + 1));
    CHECK(follower.leader_id() == 1);
    CHECK(follower.term() == term);
    CHECK(follower.commit_index() == commit_index);
}

TEST_CASE("shared heartbeat: the time without ticks counts for the election timeout") {
    SharingCluster cluster;
    const int timeout_ticks = small_options().election_timeout_ticks;
    Core& follower = cluster.core(2);
    REQUIRE_FALSE(follower.needs_ticks_for(2));
    follower.set_silence(1, timeout_ticks);
    for (int tick = 1; tick < timeout_ticks; ++tick) {
        follower.tick();
    }
    CHECK(follower.role() == RoleName::pre_candidate);
    CHECK(follower.needs_ticks_for(2));
}

TEST_CASE("ticks: the first one that can't be postponed starts the election") {
    SharingCluster cluster;
    Core& follower = cluster.core(2);
    for (int ticks = follower.postponable_ticks(); ticks > 0; --ticks) {
        follower.tick();
    }
    CHECK(follower.role() == RoleName::follower);
    follower.tick();
    CHECK(follower.role() == RoleName::pre_candidate);
}

TEST_CASE("ticks: a leader postpones none that sends a heartbeat or ends its term") {
    SharingCluster cluster;
    Core& leader = cluster.core(1);
    int punctual_ticks = 0;
    for (Ready ready; leader.is_leader(); ++punctual_ticks) {
        leader.take_ready(true, ready);
        for (int ticks = leader.postponable_ticks(); ticks > 0; --ticks) {
            leader.tick();
            REQUIRE(leader.is_leader());
            REQUIRE_FALSE(leader.has_output());
        }
        leader.tick();
    }
    CHECK(punctual_ticks >=
          small_options().election_timeout_ticks / small_options().heartbeat_ticks);
}

TEST_CASE("shared heartbeat: it confirms no read") {
    SharingCluster cluster;
    cluster.isolate(1);
    const ReadId id = cluster.read_index(1);
    cluster.run_sharing();
    const ReadState* const read = cluster.read(1, id);
    CHECK((read == nullptr || !read->ok));
}

}  // namespace
