// How a cluster moves on to what a later version of the program can do.
#include <string>

#include <doctest/doctest.h>

#include "fsm/command.h"
#include "tests/unit/server/support/replica_rig.h"

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;

TEST_CASE("replica: the leader raises the cluster version once every member supports it") {
    NodeOptions options = Rig::options({});
    options.supported_version = 2;
    raft::Configuration configuration = raft::configuration_of({1});
    configuration.learners = {2};
    Rig rig(configuration, options, core_options(),
            {{1, 1, 1, raft::EntryKind::command, raft::Payload::copy_of(set_command("n", "v"))}});
    rig.pass(2000 * ms);
    REQUIRE(rig.replica.leads());
    CHECK(rig.replica.summary().version() == 1);
    raft::PeerStatus learner;
    learner.id = 2;
    rig.transport.statuses = {learner};  // it has not connected yet
    rig.pass(2000 * ms);
    CHECK(rig.replica.summary().version() == 1);
    rig.transport.statuses[0].supported_version = 3;
    rig.pass(2000 * ms);
    CHECK(rig.replica.summary().version() == 2);
    CHECK(rig.transport.cluster_version == 2);
    const raft::Index last = rig.replica.node().core().log().last_index();
    rig.pass(5000 * ms);
    CHECK(rig.replica.node().core().log().last_index() == last);
}

TEST_CASE("replica: a new cluster doesn't wait for founders that have not started yet") {
    NodeOptions options = Rig::options({});
    options.supported_version = 3;
    raft::Configuration configuration = raft::configuration_of({1});
    configuration.learners = {2, 3};
    Rig rig(configuration, options);
    raft::PeerStatus old;
    old.id = 2;
    old.supported_version = 2;
    rig.transport.statuses = {old};
    rig.pass(2000 * ms);
    CHECK(rig.replica.summary().version() == 2);
}

TEST_CASE("replica: a program that is too old stops at the entry that it can't apply") {
    NodeOptions options = Rig::options({});
    options.supported_version = 1;
    std::string stopped;
    options.on_unsupported = [&stopped](const std::string& why) { stopped = why; };
    Rig rig(raft::configuration_of({1}), options);
    std::string command;
    fsm::encode_version(2, command);
    rig.write(command);
    CHECK(stopped.find("later version of Cairn") != std::string::npos);
}

namespace {

// A leader with a delay of ten seconds, in a cluster of the last release. Node 2 is a learner.
struct UpgradeRig : Rig {
    UpgradeRig() : Rig(members(), delayed(), core_options(), log_of_last_release()) {
        transport.statuses.emplace_back().id = 2;
        transport.statuses[0].supported_version = fsm::latest_version;
    }
    static raft::Configuration members() {
        raft::Configuration configuration = raft::configuration_of({1});
        configuration.learners = {2};
        return configuration;
    }
    static NodeOptions delayed() {
        NodeOptions node = options({});
        node.upgrade_delay_ns = 10'000 * ms;
        return node;
    }
    static std::vector<raft::Entry> log_of_last_release() {
        std::string command;
        fsm::encode_version(fsm::last_undelayed_version, command);
        return {{1, 1, 1, raft::EntryKind::command, raft::Payload::copy_of(command)}};
    }
    // Node 2 reports once a second.
    bool rises_within(int seconds, std::int64_t reported_ns = 0) {
        v1::PeerNote note;
        note.mutable_upgrade()->set_left_ns(reported_ns);
        for (int i = 0; i < seconds; ++i) {
            host.on_application(2, note.SerializeAsString());
            pass(1000 * ms);
        }
        return replica.summary().version() == fsm::latest_version;
    }
};

}  // namespace

TEST_CASE("upgrade: nothing shortens the delay") {
    UpgradeRig rig;
    REQUIRE_FALSE(rig.rises_within(5));
    SUBCASE("it passes") {
        CHECK_FALSE(rig.rises_within(4));
    }
    SUBCASE("the clocks jump") {
        rig.clock.pass(86'400'000 * ms);
        CHECK_FALSE(rig.rises_within(2));
    }
    SUBCASE("another member's delay is longer") {
        CHECK_FALSE(rig.rises_within(30, 1));
    }
    SUBCASE("a member is silent") {
        rig.pass(30'000 * ms);
        CHECK_FALSE(rig.rises_within(0));
    }
    SUBCASE("a member goes back") {
        rig.transport.statuses[0].supported_version = fsm::last_undelayed_version;
        CHECK_FALSE(rig.rises_within(30));
        rig.transport.statuses[0].supported_version = fsm::latest_version;
        CHECK_FALSE(rig.rises_within(8));
    }
    CHECK(rig.rises_within(4));
}

TEST_CASE("upgrade: a new feature names the command, which names an older member") {
    UpgradeRig rig;
    rig.transport.statuses[0].supported_version = fsm::last_undelayed_version;
    rig.pass(1000 * ms);
    const auto feature =
        rig.submit(Write{.command = set_command("n", "v"), .needed_version = fsm::latest_version});
    const auto refused = rig.submit(FinishUpgrade{});
    CHECK_FALSE(rig.rises_within(1));
    CHECK(feature->error.find("cairn upgrade finish") != std::string::npos);
    CHECK(refused->error.find("older release runs on node 2") != std::string::npos);

    rig.transport.statuses[0].supported_version = fsm::latest_version;
    const auto finished = rig.submit(FinishUpgrade{});
    CHECK(rig.rises_within(2, 1));
    CHECK((rig.is_done(finished) && finished->failure == Failure::none));
}
