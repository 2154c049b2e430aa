// How a cluster moves on to what a later version of the program can do.
#include <string>

#include <doctest/doctest.h>

#include "fsm/command.h"
#include "tests/unit/server/support/replica_rig.h"

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;

namespace {

// No release has it yet, but the state machine can record it.
constexpr fsm::Version next_version = fsm::latest_version + 1;

raft::Entry command_entry(raft::Index index, const std::string& command) {
    return {index, 1, 1, raft::EntryKind::command, raft::Payload::copy_of(command)};
}

NodeOptions next_release() {
    NodeOptions options = Rig::options({});
    options.supported_version = next_version;
    return options;
}

raft::Configuration with_learners(std::vector<raft::NodeId> learners) {
    raft::Configuration configuration = raft::configuration_of({1});
    configuration.learners = std::move(learners);
    return configuration;
}

}  // namespace

TEST_CASE("replica: old data rises to the oldest served version, without waiting for members") {
    Rig rig(with_learners({2}), next_release(), core_options(),
            {command_entry(1, set_command("n", "v"))});
    CHECK(rig.transport.cluster_version == fsm::oldest_served_version);
    while (!rig.replica.versions().has_old_data()) {
        rig.pass(10 * ms);
        REQUIRE(rig.replica.summary().version() == 1);
    }
    CHECK(rig.submit(Get{.name = "n", .read = {Consistency::local}})->failure ==
          Failure::unsupported);
    CHECK(rig.submit(Write{.command = set_command("later", "v")})->failure == Failure::unsupported);
    rig.pass(2000 * ms);
    const raft::Index last = rig.replica.node().core().log().last_index();
    rig.pass(5000 * ms);
    CHECK(rig.replica.summary().version() == fsm::oldest_served_version);
    CHECK((rig.exists("n") && !rig.exists("later")));
    CHECK(rig.replica.node().core().log().last_index() == last);
}

TEST_CASE("replica: the first write of a new cluster waits for its version") {
    Rig rig(with_learners({2}), next_release());
    const auto write = rig.submit(Write{.command = set_command("n", "v")});
    rig.pass(500 * ms);
    REQUIRE((rig.replica.leads() && !rig.is_done(write)));
    SUBCASE("it rises") {
        rig.pass(1000 * ms);
        CHECK((rig.is_done(write) && write->failure == Failure::none));
    }
    SUBCASE("the node stops") {
        rig.host.stop();
        CHECK((rig.is_done(write) && write->failure == Failure::draining));
    }
}

TEST_CASE("replica: a new cluster doesn't wait for founders that have not connected") {
    Rig rig(with_learners({2, 3}), next_release());
    fsm::Version expected = next_version;
    SUBCASE("none has") {}
    SUBCASE("one with the last release has") {
        rig.transport.statuses.emplace_back().id = 2;
        expected = rig.transport.statuses[0].supported_version = fsm::latest_version;
    }
    rig.pass(2000 * ms);
    CHECK(rig.replica.summary().version() == expected);
}

TEST_CASE("replica: a program that is too old stops at the entry that it can't apply") {
    NodeOptions options = Rig::options({});
    std::string stopped;
    options.on_unsupported = [&stopped](const std::string& why) { stopped = why; };
    Rig rig(raft::configuration_of({1}), options);
    std::string command;
    fsm::encode_version(next_version, command);
    rig.write(command);
    CHECK(stopped.find("later version of Cairn") != std::string::npos);
}

namespace {

// A leader with a delay of ten seconds, in a cluster of the last release. Node 2 is a learner.
struct UpgradeRig : Rig {
    UpgradeRig() : Rig(with_learners({2}), delayed(), core_options(), log_of_last_release()) {
        transport.statuses.emplace_back().id = 2;
        transport.statuses[0].supported_version = next_version;
    }
    static NodeOptions delayed() {
        NodeOptions node = next_release();
        node.upgrade_delay_ns = 10'000 * ms;
        return node;
    }
    static std::vector<raft::Entry> log_of_last_release() {
        std::string command;
        fsm::encode_version(fsm::latest_version, command);
        return {command_entry(1, command)};
    }
    // Node 2 reports once a second.
    bool rises_within(int seconds, std::int64_t reported_ns = 0) {
        v1::PeerNote note;
        note.mutable_upgrade()->set_left_ns(reported_ns);
        for (int i = 0; i < seconds; ++i) {
            host.on_application(2, note.SerializeAsString());
            pass(1000 * ms);
        }
        return replica.summary().version() == next_version;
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
        rig.transport.statuses[0].supported_version = fsm::latest_version;
        CHECK_FALSE(rig.rises_within(30));
        rig.transport.statuses[0].supported_version = next_version;
        CHECK_FALSE(rig.rises_within(8));
    }
    CHECK(rig.rises_within(4));
}

TEST_CASE("upgrade: a new feature names the command, which names an older member") {
    UpgradeRig rig;
    rig.transport.statuses[0].supported_version = fsm::latest_version;
    rig.pass(1000 * ms);
    const auto feature =
        rig.submit(Write{.command = set_command("n", "v"), .needed_version = next_version});
    const auto refused = rig.submit(FinishUpgrade{});
    CHECK_FALSE(rig.rises_within(4));
    CHECK(feature->error.find("cairn upgrade finish") != std::string::npos);
    CHECK(refused->error.find("older release runs on node 2") != std::string::npos);

    rig.transport.statuses[0].supported_version = next_version;
    const auto finished = rig.submit(FinishUpgrade{});
    CHECK(rig.rises_within(2, 1));
    CHECK((rig.is_done(finished) && finished->failure == Failure::none));
}
